"""Gives the images of `from_folder` the groups and clients that a table lists for them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...readers.images.image_parquet import has_images
from ...readers.images.photos import Photo
from ...readers.images.pictures import Pictures
from .held_out_arrays import HeldOutArrays

if TYPE_CHECKING:
    from ...readers.images.photo_table import PhotoTable


@dataclass(frozen=True)
class PhotoListing:
    """A table, and its columns by their role: "group" or "client"."""

    table: PhotoTable
    columns: dict[str, str]

    @classmethod
    def of(cls, folder: Path, table: Any, group: str | None, client: str | None) -> PhotoListing | None:
        """None if the arguments ask for no table. Parquet files with images have their own client column."""
        columns = {role: column for role, column in {"group": group, "client": client}.items() if column is not None}
        if table is None and not columns:
            return None
        if not columns:
            raise BadInput("table is given, but none of its columns is used; name one as group= or client=")
        from ...readers.images.photo_table import PhotoTable, tables_in  # pandas is slow to import

        has_parquet = folder.is_file() or any(map(has_images, folder.rglob("*.parquet")))
        if table is None and group is None and (has_parquet or not tables_in(folder)):
            return None
        if has_parquet:
            raise BadInput("group and table need image files; for Parquet files, use fl.from_datasets with group=")
        return cls(PhotoTable(table, folder), columns)

    def applied(
        self, found: Pictures, validation: HeldOutArrays | None, validation_photos: Sequence[Photo]
    ) -> tuple[Pictures, HeldOutArrays | None]:
        """Both sets with their values."""
        files = [photo.source for photo in (*found.photos, *validation_photos) if isinstance(photo.source, Path)]
        count = len(found.x)
        if len(files) != count + (len(validation.x) if validation else 0):
            raise BadInput("group and table need image files; for other formats, use fl.from_arrays with group=")
        values = {role: self.table.values(role, column, files) for role, column in self.columns.items()}
        own: dict[str, Any] = {role: each[:count] for role, each in values.items()}
        if "client" in own:
            own["test_client"] = None  # the table names those of a test folder too
        used = self.table.path.name if self.table.path else ""
        own["left_out"] = {name: why for name, why in found.left_out.items() if name != used}
        held_out = {role: np.array(each[count:], dtype=object) for role, each in values.items()}
        return replace(found, **own), validation and replace(validation, **held_out)
