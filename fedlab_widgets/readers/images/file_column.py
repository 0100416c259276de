"""The column of a table that names the image files, and the file of each row."""

from __future__ import annotations

import os
import unicodedata
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import NUMBER, spell
from .. import splits
from ..tables.role_columns import column_named
from .photo_table import PhotoTable, Source

INDEX, NUMBERS, NAMES = range(3)  # what a column holds, from the most to the least likely to match files by chance
NEARLY_AS_MANY = 0.9  # ages or patients' numbers also match files such as 57.png, but have fewer distinct values


class FileColumn(NamedTuple):
    """A column, the file that each row names, the numbers of distinct files and values, and what it holds."""

    name: Any
    files: list[Path | None]
    named: int
    distinct: int
    holds: int

    def rivals(self, best: FileColumn) -> bool:
        """Whether it may be the right column, although `best` names at least as many files."""
        if all(file in (None, other) for file, other in zip(self.files, best.files, strict=True)):
            return False
        if self.holds == best.holds:
            return self.distinct >= NEARLY_AS_MANY * best.named
        return self.holds > best.holds or self.named == best.named and best.holds != NAMES


def file_column(
    listing: PhotoTable, files: Sequence[Path], column: Any, taken: Collection[Any], as_in_0_9: bool
) -> FileColumn:
    """The column that `column=` names, or else the only one that can be meant. Raises BadInput.

    Args:
        listing: The tables.
        files: The images that they may name.
        column: The argument.
        taken: The columns with another role.
        as_in_0_9: Whether a name that images in several folders have names none, even if only one is the table's own.
    """
    everywhere = _by_name(files)
    scopes = [files] * len(listing.sources) if as_in_0_9 else _own_files(listing.sources, files)
    indexes = [[everywhere] if len(own) == len(files) else [_by_name(own), everywhere] for own in scopes]
    names = listing.table.frame.columns if column is None else [column_named(listing.table, "column", column)]
    columns = [_column(listing, name, indexes) for name in names]
    best = max(columns, key=lambda each: (each.named, each.holds))
    if not best.named:
        subject = "no column of the table names an" if column is None else f"column = {column!r} names no"
        raise BadInput(
            f"{subject} image; give each row its image's path, such as {'/'.join(files[0].parts[-2:])!r}, or a name "
            "that only one image has"
        )
    if rivals := [each.name for each in columns if each.name not in taken and each.rivals(best)]:
        fix = advice("column", "name the right one as column=")
        raise BadInput(f"the table's columns {splits.some([best.name, *rivals])} could each name the images; {fix}")
    return best


def _column(listing: PhotoTable, name: Any, indexes: Sequence[Sequence[Mapping[str, Path]]]) -> FileColumn:
    cells = ["" if pd.isna(cell) is True else spell(cell) for cell in listing.table.identifiers(name)]
    files: list[Path | None] = []
    for source, index in zip(listing.sources, indexes, strict=True):
        files += _matches([cells[row] for row in source.rows], index)
    holds = INDEX if str(name).startswith("Unnamed: ") else NUMBERS
    if any(file and not NUMBER.fullmatch(cell) for cell, file in zip(cells, files, strict=True)):
        holds = NAMES
    return FileColumn(name, files, len({*files} - {None}), len({*cells}), holds)


def _own_files(sources: Sequence[Source], files: Sequence[Path]) -> list[Sequence[Path]]:
    """Where each table's names are looked up first, since each hospital and each split may have a 1.png."""
    folders = {file.parent for file in files}
    own = [_own_folders(source, folders) for source in sources]
    held = {folder for source, some in zip(sources, own, strict=True) if source.split for folder in some}
    own = [some if source.split else some - held or some for source, some in zip(sources, own, strict=True)]
    return [files if some == folders else [file for file in files if file.parent in some] for some in own]


def _own_folders(source: Source, folders: set[Path]) -> set[Path]:
    """Those below the table, named after its client, and named after its split, as far as there are any."""
    top, split = Path(os.path.commonpath([*folders])), source.split
    if isinstance(source.given, (str, Path)):
        path = Path(source.given).expanduser()
        place, split = path.parent.resolve(), splits.split_of(path.stem)[0] or split
        folders = {folder for folder in folders if folder.is_relative_to(place)} or folders
    below = {folder: folder.relative_to(top) for folder in folders}
    folders = {folder for folder in folders if str(source.client) in below[folder].parts} or folders
    return {folder for folder in folders if split and splits.split_in(below[folder].as_posix())[0] == split} or folders


def _matches(cells: Sequence[str], indexes: Sequence[Mapping[str, Path]]) -> list[Path | None]:
    """Folders that all cells begin with may be those of another machine, so they need not match."""
    paths = [cell.replace("\\", "/").removeprefix("./").split("/") for cell in cells]
    shared = os.path.commonprefix([steps[:-1] for steps in paths if steps != [""]])
    endings = [["/".join(steps[first:]) for steps in paths] for first in range(len(shared) + 1)]
    endings.append([cell.removesuffix(".0") for cell in cells])  # as pandas writes numbers beside a missing one
    attempts = [[*map(index.get, names)] for index in indexes for names in endings]
    return max(attempts, key=lambda files: sum(file is not None for file in files))


def _by_name(files: Sequence[Path]) -> dict[str, Path]:
    """The files by each ending of their paths, with and without the suffix, that no other file has.

    >>> [*_by_name([Path("cats/1.png"), Path("dogs/1.png")])]
    ['cats/1.png', 'cats/1', 'dogs/1.png', 'dogs/1']
    """
    pairs = []
    for file in files:
        steps = unicodedata.normalize("NFC", file.as_posix()).split("/")
        endings = ["/".join(steps[first:]) for first in range(len(steps))]
        pairs += [(name, file) for ending in endings for name in (ending, ending.rpartition(".")[0])]
    uses = Counter(name for name, _ in pairs)
    return {name: file for name, file in pairs if uses[name] == 1}
