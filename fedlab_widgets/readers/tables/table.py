"""A table whose columns have types, and which still knows how its cells were written."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from ...core.errors import BadInput
from ...core.identifiers import Crossed, clean, columns_in, combinations, identifiers
from .cell_formats import typed

if TYPE_CHECKING:
    import pandas as pd  # slow to import

    from .party_tables import Join


@dataclass(frozen=True, eq=False)
class Table:
    """What was read from files or frames.

    Attributes:
        frame: The columns as numbers, dates or cleaned text, as features need them.
        as_written: Returns the named columns before conversion, as clients, groups and classes need them.
        files: For each source, its layout and the formats of its columns; see `table_schema`.
        notes: What the user should know about the file.
        column_notes: How a column was converted, where that is open to doubt.
        client: The column that names the source of each row, if there were several.
        row_numbers: Columns that number the rows within each source.
        other_sheets: The sheets of a workbook that were not read.
        tests: The sources that are named as test data, by key or path. They are not in `frame`.
        join: How the table was joined from those of several parties, if it was.
    """

    ID_KINDS: ClassVar[str] = "iuf"   # dtypes that a column of row numbers may have

    frame: pd.DataFrame
    as_written: Callable[[list[Any]], pd.DataFrame]
    files: tuple[dict[str, Any], ...] = ()
    notes: tuple[str, ...] = ()
    column_notes: dict[Any, str] = field(default_factory=dict)
    client: str | None = None
    row_numbers: frozenset[Any] = frozenset()
    other_sheets: tuple[str, ...] = ()
    tests: Mapping[Any, Any] = field(default_factory=dict)
    join: Join | None = None
    _written: dict[Any, pd.Series] = field(default_factory=dict, init=False)
    _identifiers: dict[tuple[Any, bool], pd.Series] = field(default_factory=dict, init=False)

    @classmethod
    def of(cls, frame: pd.DataFrame) -> Table:
        """The table of a user's frame. Raises BadInput for anything else."""
        import pandas as pd

        if not isinstance(frame, pd.DataFrame) or not frame.columns.is_unique:
            raise BadInput("frame must be a pandas DataFrame with unique column names; pass one row per sample and one "
                           "column per attribute")
        frame = frame.copy(deep=False)
        found = typed(frame)
        return cls(found.frame, frame.__getitem__, ({"formats": found.formats},), (), found.notes)

    def column(self, name: Any) -> Hashable | None:
        """The column that a name stands for, whatever its spaces and Unicode form; None if there is none."""
        if isinstance(name, Hashable) and name in self.frame.columns:
            return name
        same = [c for c in self.frame.columns if isinstance(name, str) and clean(str(c)) == clean(name)]
        return same[0] if len(same) == 1 else None

    def written(self, names: Iterable[Any]) -> list[pd.Series]:
        """These columns before conversion. Ask for all at once: it may take another pass over the file."""
        names = [column for name in names for column in columns_in(name)]
        if new := [name for name in dict.fromkeys(names) if name not in self._written]:
            self._written.update(self.as_written(new).items())
        return [self._written[name] for name in names]

    def identifiers(self, name: Any, merge: bool = True) -> pd.Series:
        """A column as clients, groups or classes; see `core.identifiers.identifiers`."""
        if isinstance(name, Crossed):
            return combinations(map(self.identifiers, name))
        if (name, merge) not in self._identifiers:
            try:
                self._identifiers[name, merge] = identifiers(self.written([name])[0], merge)
            except TypeError as error:
                raise BadInput(f"column {name!r} contains values that cannot be compared ({error}); use text or "
                               "numbers") from None
        return self._identifiers[name, merge]

    def with_identifiers(self, classes: Iterable[Any], client: Any = None) -> pd.DataFrame:
        """The frame with the columns in `classes` (outcomes and groups) and the client column as identifiers."""
        classes = [column for name in classes for column in columns_in(name)]
        merged = {name: merge for name, merge in (*((c, True) for c in classes), (client, False)) if name is not None}
        self.written(merged)
        frame = self.frame.copy(deep=False)
        for name, merge in merged.items():
            frame[name] = self.identifiers(name, merge).array
        return frame
