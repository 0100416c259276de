"""A table with one row per image file, which gives the images' groups and clients."""

from __future__ import annotations

import unicodedata
from collections import Counter, defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pandas as pd

from ...core.errors import BadInput
from ...core.identifiers import clean
from ..splits import some
from ..tables.read_table import load_table
from ..tables.table import Table

ENDINGS = (".csv", ".tsv", ".xls", ".xlsx", ".parquet")


def tables_in(folder: Path) -> list[Path]:
    """The tables that lie directly in a folder."""
    return sorted(file for file in folder.glob("[!.~]*") if file.suffix.lower() in ENDINGS)


class PhotoTable:
    """A file or data frame; by default the only table in the images' folder. Raises BadInput."""

    def __init__(self, given: Any, folder: Path) -> None:
        if given is None:
            found = tables_in(folder)
            if len(found) != 1:
                raise BadInput(
                    f"group and client name columns of a table, but {folder.name!r} contains {len(found)} tables; "
                    "give the one with the images' file names as table="
                )
            given = found[0]
        if not isinstance(given, (str, Path, pd.DataFrame)):
            raise BadInput(f"table = {given!r:.60} must be the path of a table, or a data frame")
        self.path = None if isinstance(given, pd.DataFrame) else Path(given).expanduser()
        self._table = load_table(self.path) if self.path else Table.of(given)
        self.columns = [*self._table.frame.columns]

    def values(self, argument: str, column: str, files: Sequence[Path]) -> list[str]:
        """Each file's value in a column. Raises BadInput unless every file has exactly one."""
        if column not in self.columns:
            raise BadInput(f"{argument} = {column!r:.60} must be one of the table's columns: {some(self.columns)}")
        cells = self._cells(column)
        values = [{cells[row] for row in rows} - {""} for rows in self._rows(files)]
        for problem, has_it in (("no value", lambda n: n == 0), ("several values", lambda n: n > 1)):
            names = [_spellings(file, 2)[0] for file, found in zip(files, values, strict=True) if has_it(len(found))]
            if names:
                raise BadInput(
                    f"{argument} = {column!r}: the table has {problem} for {len(names):,} of {len(files):,} images "
                    f"({some(names)}); give each image one row, with its path and a value such as 'unknown'"
                )
        return [found.pop() for found in values]

    def _cells(self, column: Any) -> list[str]:
        return ["" if pd.isna(cell) is True else clean(str(cell)) for cell in self._table.identifiers(column)]

    def _rows(self, files: Sequence[Path]) -> list[list[int]]:
        """Each file's rows, by the column that names the most files. A name that several files share names none."""
        spellings = [_spellings(file, len(file.parts)) for file in files]
        uses = Counter(name for names in spellings for name in names)
        spellings = [[name for name in names if uses[name] == 1] for names in spellings]
        matches = {column: _matches(self._cells(column), spellings) for column in self.columns}
        counts = {column: sum(map(bool, rows)) for column, rows in matches.items()}
        best = [column for column in counts if counts[column] == max(counts.values())]
        if any(matches[column] != matches[best[0]] for column in best):
            raise BadInput(f"the table's columns {some(best)} could each name the images; keep only the right one")
        return matches[best[0]]


def _matches(cells: Sequence[str], spellings: Sequence[Sequence[str]]) -> list[list[int]]:
    rows = defaultdict(list)
    for row, cell in enumerate(cells):
        rows[unicodedata.normalize("NFC", cell).replace("\\", "/").removeprefix("./")].append(row)
    return [[row for name in names for row in rows.get(name, ())] for names in spellings]


def _spellings(file: Path, depth: int) -> list[str]:
    """The endings of a file's path, longest first, and its name without the suffix.

    >>> _spellings(Path("photos/cats/1.png"), 2)
    ['cats/1.png', '1.png', '1']
    """
    steps = unicodedata.normalize("NFC", file.as_posix()).split("/")[-depth:]
    return [*("/".join(steps[first:]) for first in range(len(steps))), steps[-1].rpartition(".")[0]]
