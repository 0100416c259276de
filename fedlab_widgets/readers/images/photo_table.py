"""A table with one row per image file, and the file that each row names."""

from __future__ import annotations

import os
import unicodedata
from collections import Counter
from collections.abc import Mapping, Sequence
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
                    f"a column of a table is named, but {folder.name!r} contains {len(found)} tables; give the one "
                    "with the images' file names as table="
                )
            given = found[0]
        if not isinstance(given, (str, Path, pd.DataFrame)):
            raise BadInput(f"table = {given!r:.60} must be the path of a table, or a data frame")
        self.path = None if isinstance(given, pd.DataFrame) else Path(given).expanduser()
        self.table = load_table(self.path) if self.path else Table.of(given)
        self.columns = [*self.table.frame.columns]

    def files_of_rows(self, files: Sequence[Path]) -> list[Path | None]:
        """The file that each row names, by the column that names the most. A name that several share names none."""
        spellings = [_spellings(file) for file in files]
        uses = Counter(name for names in spellings for name in names)
        by_name = {
            name: file for file, names in zip(files, spellings, strict=True) for name in names if uses[name] == 1
        }
        matches = {column: _matches(self.cells(column), by_name) for column in self.columns}
        counts = {column: len({*found} - {None}) for column, found in matches.items()}
        if not any(counts.values()):
            example = "/".join(files[0].parts[-2:])
            raise BadInput(
                f"no column of the table names an image; give each row its image's path, such as {example!r}, or a "
                "name that only one image has"
            )
        best = [column for column in counts if counts[column] == max(counts.values())]
        if any(matches[column] != matches[best[0]] for column in best):
            raise BadInput(f"the table's columns {some(best)} could each name the images; keep only the right one")
        return matches[best[0]]

    def cells(self, column: Any) -> list[str]:
        """A column's values as text, with "" for a missing one."""
        return ["" if pd.isna(cell) is True else clean(str(cell)) for cell in self.table.identifiers(column)]


def _matches(cells: Sequence[str], by_name: Mapping[str, Path]) -> list[Path | None]:
    """Folders that all cells begin with may be those of another machine, so they need not match."""
    paths = [unicodedata.normalize("NFC", cell).replace("\\", "/").removeprefix("./").split("/") for cell in cells]
    shared = os.path.commonprefix([steps[:-1] for steps in paths if steps != [""]])
    attempts = [[by_name.get("/".join(steps[first:])) for steps in paths] for first in range(len(shared) + 1)]
    return max(attempts, key=lambda files: sum(file is not None for file in files))


def _spellings(file: Path) -> list[str]:
    """The endings of a file's path, longest first, with and without its suffix.

    >>> _spellings(Path("cats/1.png"))
    ['cats/1.png', '1.png', 'cats/1', '1']
    """
    steps = unicodedata.normalize("NFC", file.as_posix()).split("/")
    endings = ["/".join(steps[first:]) for first in range(len(steps))]
    return [*endings, *(ending.rpartition(".")[0] for ending in endings)]
