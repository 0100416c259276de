"""The choices for a folder of photos, in the panel for the user's own data."""

from __future__ import annotations

import html
import warnings
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import ipywidgets as w

from ...core.advice import advising
from ...core.errors import BadInput
from ...parts.task.arrays import Arrays
from ...parts.task.folder import from_folder
from ...readers.images.image_files import KINDS
from ...readers.images.image_sources import TABLES, image_files_in, tables_in
from ...readers.images.photo_rows import PhotoRows
from ...readers.images.photo_table import PhotoTable, photo_table
from ...readers.images.picture_folder import files_in
from ...readers.images.pictures import FolderReport
from ...readers.report import as_sentence
from ...readers.splits import some
from ..kit.explain import explained
from ..state.settings.screen_advice import ON_SCREEN
from .data_texts import WORDS
from .file_chooser import choice, chosen, chosen_groups, offer, offer_labels, offer_splits
from .guess_columns import outcomes


def has_photos(path: Path) -> bool:
    """Whether a folder holds mostly images, and not tables with a few illustrations."""
    suffixes = [Path(file[-1]).suffix.lower() for file in files_in(path)] if path.is_dir() else []
    return 2 * sum(suffix in KINDS for suffix in suffixes) >= len(suffixes) > 3 * sum(s in TABLES for s in suffixes)


class PhotoFolder:
    """What was read from a folder, and the columns of a table in it. Raises BadInput as `from_folder` does."""

    def __init__(self, path: Path, on_edit: Callable[[], None]) -> None:
        self.path = path
        self._plain: Arrays | None = None
        self._table: PhotoTable | None = None
        try:
            self._plain = self._read({})
        except BadInput:
            if not tables_in(path):  # else the folders need not name classes
                raise
            self._table = photo_table(path, {})
        with suppress(BadInput):  # class folders need no table
            self._table = self._table or photo_table(path, {})
        self._files = image_files_in([path.resolve()]) if self._table else []
        wide = {"width": "auto"}
        self.target, self.split = choice("Target", wide), choice("Test split", wide)
        self.sensitive, self.client = choice("Sensitive attribute", wide), choice("Client column", wide)
        per_table = self._table and self._table.table.client
        columns = [name for name in self._table.table.frame if name != per_table] if self._table else []
        self.column = choice("File column", wide)
        offer(self.column, columns, None, none=True, called="automatic")
        offer(self.target, columns, None, none=True, called="folder names")
        offer(self.sensitive, columns, None, none=True)
        self.intersect = choice("Intersect with", wide)
        offer(self.intersect, columns, None, none=True)
        offer(self.client, columns, None, none=True, called="one per table" if per_table else "none")
        offer_splits(self.split, columns)
        self.favourable = choice("Favourable label", wide)
        self._offer_labels()
        self.target.observe(self._offer_labels, "value")
        named = {"file column": self.column, "target": self.target, "favourable label": self.favourable}
        named |= {"sensitive attribute": self.sensitive, "intersect with": self.intersect, "client": self.client}
        self.rows: list[w.Widget] = []
        for name, control in (named | {"test split": self.split}).items() if columns else ():
            control.observe(lambda _: on_edit(), "value")
            self.rows.append(explained(control, WORDS[name]).add_class("fl-field"))

    def _offer_labels(self, _: Any = None) -> None:
        if self._table and (target := chosen(self.target)) is not None:
            offer_labels(self.favourable, outcomes(self._table.table, target))
        else:
            offer_labels(self.favourable, self._plain.labels if self._plain else ())

    @property
    def about(self) -> str:
        """What the present choices read, as HTML."""
        try:
            with advising(ON_SCREEN):
                sentences = self._about_rows() if self._choices else self._about_folders()
        except BadInput as error:
            sentences = [f"{error}."]
        sentences.append("A pretrained model reads the images, and caches their features on this machine.")
        return f"<p>{html.escape(' '.join(sentences))}</p>"

    def task(self) -> Arrays:
        return self._plain if self._plain and not self._choices else self._read(self._choices)

    @property
    def _choices(self) -> dict[str, Any]:
        group = chosen_groups(self.sensitive, self.intersect)
        columns = {"label": chosen(self.target), "group": group, "client": chosen(self.client)}
        if group is not None:
            columns["favourable"] = chosen(self.favourable)
        choices = {argument: name for argument, name in columns.items() if name is not None} | dict(self.split.value)
        return choices | {"column": column} if choices and (column := chosen(self.column)) is not None else choices

    def _about_folders(self) -> list[str]:
        if (task := self._plain) is None:
            return [f"{len(self._files):,} images. Their folders name no classes, so choose a column as the target."]
        report = task.report
        assert isinstance(report, FolderReport)
        sentences = [f"{task.shape[0]:,} images.", _classes(task.labels), *report.notes]
        if unread := [f"{name} ({why})" for name, why in report.left_out.items() if Path(name).suffix not in TABLES]:
            sentences.append(f"Left out: {some(unread)}.")
        return sentences

    def _about_rows(self) -> list[str]:
        """No image is decoded for it."""
        assert self._table is not None
        rows = PhotoRows(self._table, self._files, self._choices)
        sentences = [f"{len(rows.rows):,} of {len(self._files):,} images have a usable row, by column {rows.column!r}."]
        if rows.kind == "regression":
            sentences.append("The target is a number.")
        elif rows.labels:
            labels = self._table.table.identifiers(rows.labels[0]).iloc[[*rows.rows.values()]]
            sentences.append(_classes(sorted(map(str, labels.unique()))))
        else:
            sentences.append(_classes(self._plain.labels if self._plain else ()))
        signs = [] if self.split.value else rows.leak_signs().values()
        return [*sentences, *map(as_sentence, (*rows.notes, *signs))]

    def _read(self, choices: dict[str, Any]) -> Arrays:
        with warnings.catch_warnings(action="ignore"):  # the panel shows the report
            return from_folder(self.path, **choices)


def _classes(names: Any) -> str:
    return f"{len(names):,} classes: {some(names)}." if names else "No class folders."
