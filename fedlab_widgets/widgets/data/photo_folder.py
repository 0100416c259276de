"""The choices for a folder of photos, in the panel for the user's own data."""

from __future__ import annotations

import html
import warnings
from collections.abc import Callable
from pathlib import Path

import ipywidgets as w

from ...parts.task.arrays import Arrays
from ...parts.task.folder import from_folder
from ...readers.images.image_files import KINDS
from ...readers.images.photo_table import ENDINGS, PhotoTable, tables_in
from ...readers.images.picture_folder import files_in
from ...readers.images.pictures import FolderReport
from ...readers.splits import some
from ..kit.explain import explained
from .data_texts import WORDS
from .file_chooser import choice, chosen, offer


def has_photos(path: Path) -> bool:
    """Whether a folder holds mostly images, and not tables with a few illustrations."""
    suffixes = [Path(file[-1]).suffix.lower() for file in files_in(path)] if path.is_dir() else []
    return 2 * sum(suffix in KINDS for suffix in suffixes) >= len(suffixes) > 3 * sum(s in ENDINGS for s in suffixes)


class PhotoFolder:
    """What was read from a folder, and the columns of a table in it. Raises BadInput as `from_folder` does."""

    def __init__(self, path: Path, on_edit: Callable[[], None]) -> None:
        self.path = path
        self._plain = self._read()
        self.sensitive = choice("Sensitive attribute", {"width": "auto"})
        self.client = choice("Client column", {"width": "auto"})
        columns = PhotoTable(None, path).columns if len(tables_in(path)) == 1 else []
        self.rows: list[w.Widget] = []
        for name, control in {"sensitive attribute": self.sensitive, "client": self.client}.items():
            offer(control, columns, None, none=True)
            control.observe(lambda _: on_edit(), "value")
            if columns:
                self.rows.append(explained(control, WORDS[name], name=name).add_class("fl-field"))

    @property
    def about(self) -> str:
        """What was read, as HTML."""
        task = self._plain
        classes = f"{len(task.labels):,} classes: {some(task.labels)}." if task.labels else "No class folders."
        report = task.report
        assert isinstance(report, FolderReport)
        unread = [f"{name} ({why})" for name, why in report.left_out.items() if Path(name).suffix not in ENDINGS]
        sentences = [f"{task.shape[0]:,} images.", classes, *report.notes]
        if unread:
            sentences.append(f"Left out: {some(unread)}.")
        sentences.append("A pretrained model reads them, and caches their features on this machine.")
        return f"<p>{html.escape(' '.join(sentences))}</p>"

    def task(self) -> Arrays:
        group, client = chosen(self.sensitive), chosen(self.client)
        return self._plain if group is None and client is None else self._read(group, client)

    def _read(self, group: str | None = None, client: str | None = None) -> Arrays:
        with warnings.catch_warnings(action="ignore"):  # the panel shows the report
            return from_folder(self.path, group=group, client=client)
