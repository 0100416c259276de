"""How the rows of a table become a model's inputs.

A `Preparation` is fitted once to the training rows, or declared by a `Schema`. A run folder and an export store it as
JSON. Training, held-out tables, real sites, `run.predict` and the export's script all call its `transform`.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NotRequired, TypedDict

import numpy as np

from ...core.decoding import as_utf8
from ...core.errors import BadInput
from ...core.identifiers import clean, combinations, matcher, spell
from .cell_formats import decimal_signs, thousands_with_points
from .columns import Column, NumberColumn, TextColumn, distinct, is_gap, numbers
from .csv_layout import CsvFile
from .file_forms import FileForm, FrameForm, converted
from .read_table import content_of, parquet_frame, reading
from .table_limits import require_memory

if TYPE_CHECKING:
    import pandas as pd  # slow to import


class Roles(TypedDict):
    """The names of the columns that have a role. Several sensitive ones are a list."""

    outcome: NotRequired[str | None]
    sensitive: NotRequired[str | list[str] | None]
    client: NotRequired[str | None]
    person: NotRequired[str]  # the IDs that the reader has split by of its own accord


class Joined(TypedDict):
    """The join of several parties' tables. By party: its ID column, and the joined name of each of its columns."""

    how: Literal["inner", "left"]
    labelled: str
    ids: dict[str, str]
    columns: dict[str, dict[str, str]]


@dataclass(frozen=True)
class Preparation:
    """What each column of a table is, and how it becomes features.

    Attributes:
        columns: Those that make features, in the order of these.
        files: The distinct forms of the training files, by which new ones are read.
        groups: If there are several sensitive columns, their values in each group.
        declared: Whether it was agreed on instead of learnt from a file, so that no format is the known one.
        lenient: Whether categories also match without case and spaces, any other value is none of them, and a row of
            units and points between thousands are recognised. Runs of up to 0.10 keep their predictions without it.
    """

    columns: tuple[Column, ...]
    roles: Roles = field(default_factory=lambda: Roles())
    files: tuple[FileForm | FrameForm, ...] = ()
    groups: dict[str, list[str]] = field(default_factory=dict)
    join: Joined | None = None
    declared: bool = False
    lenient: bool = False

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> Preparation:
        """The inverse of `to_json`, without checks."""

        def column(given: Mapping[str, Any]) -> Any:
            kind = TextColumn if given["sort"] == "text" else NumberColumn
            values: Any = {each.name: given[each.name] for each in fields(kind) if each.name in given}
            return kind(**{name: tuple(value) if isinstance(value, list) else value for name, value in values.items()})

        return cls(**{**stored, "columns": tuple(map(column, stored["columns"])), "files": tuple(stored["files"])})

    def to_json(self) -> dict[str, Any]:
        """The same as plain values."""
        return asdict(self)

    @property
    def names(self) -> list[str]:
        """Those of its `columns`."""
        return [column.name for column in self.columns]

    @property
    def features(self) -> tuple[str, ...]:
        """The names of the model's inputs."""
        return tuple(feature for column in self.columns for feature in column.features)

    def transform(self, frame: pd.DataFrame, rare: float = 0.0) -> np.ndarray:
        """The features [rows, F] of a frame, as float32.

        Args:
            frame: Its columns may be typed, or text as `read` returns it.
            rare: The share of a column that unknown categories may make up without a warning.

        Raises:
            BadInput: For a missing column or an unreadable cell.
        """
        rows, width = len(frame), len(self.features)
        given = self._columns_of(frame)
        require_memory(4 * rows * width, f"a table of {rows:,} rows and {width:,} features", "use fewer rows at a time")
        x = np.empty((rows, width), dtype=np.float32)
        made = ((column, values) for column, cells in given for values in self._features(column, cells, rare))
        for i, (column, values) in enumerate(made):
            x[:, i] = values
            if column.scale != 1:
                x[:, i] *= column.scale
        return x

    def incomplete(self, frame: pd.DataFrame) -> np.ndarray:
        """The mask of the rows that lack a value in a column that makes features."""
        gaps = np.zeros(len(frame), dtype=bool)
        for column, cells in self._columns_of(frame):
            if isinstance(column, TextColumn):
                codes, values = distinct(cells, column.name)
                gaps |= np.array([*(is_gap(v) and spell(v) not in column.values for v in values), True])[codes]
            else:
                gaps |= np.isnan(numbers(self.typed(cells, column.name, column.sort), column.sort))
        return gaps

    def typed(self, cells: pd.Series, name: str, sort: str = "number") -> pd.Series:
        """A column as numbers or dates, by the format of training. Raises BadInput for a cell that does not fit."""
        return converted(cells, name, sort, self.files, self.declared)

    def spelled(self, frame: pd.DataFrame, name: Any, known: Iterable[str] = ()) -> list[str | None] | None:
        """A column of classes, groups or clients as text, or None if the frame lacks it.

        Values are spelled as in `known` where they match one, and missing values are None. A list of names stands for
        the sensitive columns, whose combinations are the groups.
        """
        if isinstance(name, (list, tuple)):
            return self._combinations(frame, name, known)
        if name is None or not (found := find_columns(frame.columns, [name])):
            return None
        find = matcher(known, self.lenient or self.declared)
        codes, values = distinct(frame.iloc[:, found[name]], name)
        spelled = [find(value) or (None if is_gap(value) else spell(value)) for value in values]
        return np.array([*spelled, None], dtype=object)[codes].tolist()

    def read(self, source: Any, needed: Sequence[str] | None = None, encoding: str | None = None) -> pd.DataFrame:
        """The rows of a file, with cells as they are written. A frame is returned as it is.

        The encoding, delimiter, sheet and column names of training are used unless the file shows that its own differ.

        Args:
            source: A path, a file's content, or a frame.
            needed: The columns by which a header is recognised; by default those that make features.
            encoding: That of a file that is not in Unicode, if it is not the one of training.

        Raises:
            BadInput: If the file is not a table.
        """
        if not isinstance(source, (str, os.PathLike, bytes)):
            return source
        forms: list[Any] = [file for file in self.files if "delimiter" in file]
        sheet = forms[0]["sheet"] if forms else None
        content = content_of(source if isinstance(source, bytes) else Path(source), preferred_sheet=sheet)
        with reading(content.name):
            if content.is_parquet:
                return parquet_frame(content, exact=True)
            legacy = (form["encoding"] for form in forms if not form["encoding"].lower().startswith("utf"))
            raw = as_utf8(content.raw, content.name, encoding or next(legacy, None)).utf8
            csv = self._laid_out(raw, content.name, forms, self.names if needed is None else needed)
            frame = csv.read(text=True)
        for note in (*content.notes, *csv.notes):
            warnings.warn(note, stacklevel=2)
        frame = frame.dropna(how="all").reset_index(drop=True) if frame.shape[1] > 1 else frame
        frame.attrs["layout"] = {"delimiter": csv.delimiter, "signs": self._signs(csv, frame)}
        return frame

    def _columns_of(self, frame: pd.DataFrame) -> list[tuple[Column, pd.Series]]:
        found = find_columns(frame.columns, self.names)
        if lost := [name for name in self.names if name not in found]:
            raise BadInput(
                f"the frame lacks {', '.join(map(repr, lost))}, which the model was trained on; its columns are "
                f"{list(frame.columns)!r:.120}"
            )
        return [(column, frame.iloc[:, found[column.name]]) for column in self.columns]

    def _features(self, column: Column, cells: pd.Series, rare: float) -> Iterator[np.ndarray]:
        if isinstance(column, TextColumn):
            return column.transform(cells, self.lenient or self.declared, rare)
        return column.transform(self.typed(cells, column.name, column.sort))

    def _combinations(self, frame: pd.DataFrame, names: Sequence[str], known: Iterable[str]) -> list[str | None] | None:
        groups = {tuple(values): group for group, values in self.groups.items()}
        columns: list[Any] = [self.spelled(frame, name, {each[i] for each in groups}) for i, name in enumerate(names)]
        if None in columns:
            return None
        found = [groups.get(values) for values in zip(*columns, strict=True)]
        together = combinations(columns).astype(object).where([group is None for group in found], found)
        return self.spelled(together.to_frame("sensitive"), "sensitive", known)

    def _laid_out(self, raw: bytes, name: str, forms: list[FileForm], needed: Sequence[str]) -> CsvFile:
        """The file with named columns, by the first delimiter under which it has the `needed` ones."""
        texts = [*needed, *(value for column in self.columns for value in getattr(column, "held", ()))]
        semicolons = any(text.endswith(";") for text in texts)
        for delimiter in dict.fromkeys([*(form["delimiter"] for form in forms), ""]):
            csv = CsvFile(raw, name, delimiter, semicolons=semicolons)
            if self._name_columns(csv, [form["names"] for form in forms if form["names"]], needed):
                break
        else:
            csv.name_columns()
        if self.lenient:
            csv.skip_units()
        return csv

    def _name_columns(self, csv: CsvFile, trained: list[list[str]], needed: Sequence[str]) -> bool:
        """Name the columns by the header, or by the names of files that were `trained` on without one."""
        first = csv.first_row()
        named = len(find_columns([cell or f"Unnamed: {i}" for i, cell in enumerate(first)], needed))
        if named and (named == len(needed) or len(first) > 1 and not trained):
            csv.name_columns(header=True)
            return True
        widths = {len(first), len(first) - (not first[-1])}
        for names in () if named else trained:
            for some in (names, [name for name in names if name != self.roles.get("outcome")]):
                if len(some) in widths:
                    csv.name_columns(some)
                    return True
        return False

    def _signs(self, csv: CsvFile, frame: pd.DataFrame) -> list[str]:
        """The decimal signs that a file proves."""
        signs = sorted(decimal_signs(cell for row in csv.rows for cell in row.cells))
        return [","] if self.lenient and not signs and csv.delimiter == ";" and thousands_with_points(frame) else signs


def inverse_transform(x: np.ndarray, columns: Sequence[Column]) -> dict[str, Any]:
    """The values [rows] of each column that features [rows, F] were made of, in their original units."""
    blocks = np.split(x, np.cumsum([len(column.features) for column in columns])[:-1], axis=1)
    pairs = zip(columns, blocks, strict=True)
    return {column.name: column.inverse_transform(block.astype(float) / column.scale) for column, block in pairs}


def find_columns(columns: Iterable[Any], names: Sequence[str]) -> dict[str, int]:
    """The position of each name that is among the columns: as it is, else ignoring spaces, else ignoring case."""
    texts, found = list(map(str, columns)), dict[str, int]()
    for key in (str, clean, lambda text: clean(text).casefold()):
        taken = set(found.values())
        free = {key(text): i for i, text in reversed(list(enumerate(texts))) if i not in taken}
        found |= {name: free.pop(key(name)) for name in names if name not in found and key(name) in free}
    return found
