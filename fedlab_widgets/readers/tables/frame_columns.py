"""What a column of a data frame holds, and how outcomes, groups and clients are read from one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.text import words_in
from .columns import categories_of, numbers

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

Sort = Literal["number", "date", "text"]
MOST_VALUES = 100   # different texts of a column: each becomes a feature
NUMBERS = {"integer", "floating", "mixed-integer-float", "decimal"}
DATES = {"datetime64", "datetime", "date"}
REFUSED = {"timedelta64", "timedelta", "time", "complex", "bytes"}


NUMBERED = {"id", "uuid", "nr", "nbr", "number", "index", "key", "unnamed"}   # words in names of such columns


def counts_rows(column: pd.Series) -> bool:
    """Whether it numbers the rows, by its name and values: in a sorted table it would give the outcome away."""
    return column.dtype.kind in "iuf" and bool(words_in(column.name) & NUMBERED) and column.is_unique and bool(
        (column % 1 == 0).all())


def sort_of(column: pd.Series) -> Sort:
    """What a column holds. Raises BadInput for what cannot become features."""
    from pandas.api.types import infer_dtype

    name, found = str(column.name), infer_dtype(column)
    if found in REFUSED:
        raise BadInput(f"column {name!r} contains values of type {found}, which are not numbers, text, dates or "
                       "booleans; exclude it, or convert it to numbers first")
    if found in DATES:
        return "date"
    if found in NUMBERS:
        try:
            numbers(column, "number")
        except OverflowError:
            raise BadInput(f"column {name!r} contains integers that are too large to be features; exclude it") from None
        return "number"
    held = categories_of(column)
    if len(held) > MOST_VALUES or len(held) == len(column) > 1:
        why = f"at most {MOST_VALUES} can become features" if len(held) > MOST_VALUES else "no value occurs twice"
        raise BadInput(f"column {name!r} has {len(held):,} distinct text values ({held[0]!r:.40}, …) in "
                       f"{len(column):,} rows, but {why}; exclude it if it is an ID, a name, a date as text or free "
                       f"text, or merge its values first. To learn from texts, {advice('texts', 'use fl.from_texts')}")
    return "text"


def is_ordered(column: Any) -> bool:
    """Whether a column or array is an ordered categorical."""
    return bool(getattr(getattr(column, "dtype", None), "ordered", False))


def gaps_of(column: pd.Series) -> np.ndarray:
    """True where a value is missing or infinite, [rows]."""
    from pandas.api.types import is_float_dtype

    return (np.isnan(numbers(column, "number")) if is_float_dtype(column) else column.isna().to_numpy(dtype=bool))


class Values(NamedTuple):
    """Outcomes, groups or clients: the different ones in order, and which of them stands in each row, or -1."""

    different: np.ndarray
    places: np.ndarray

    @property
    def each(self) -> np.ndarray:
        """The values [rows], with None for a missing one."""
        values = self.different[self.places]
        return np.where(self.places < 0, np.array(None), values) if (self.places < 0).any() else values

    @property
    def ordered(self) -> Any:
        """The values [rows] for `from_arrays`: as a categorical where sorting would not give their order."""
        import pandas as pd

        if self.different.dtype.kind != "U" and (self.different[1:] > self.different[:-1]).all():
            return self.each
        # As objects, all rows share each text; pandas' string type would make a copy for every row.
        return pd.Categorical.from_codes(self.places, pd.Index(self.different.tolist(), dtype=object), ordered=True)

    @property
    def counts(self) -> np.ndarray:
        """How many rows hold each of the different ones."""
        return np.bincount(self.places[self.places >= 0], minlength=len(self.different))


def values_of(column: pd.Series) -> Values:
    """What a column holds: booleans; whole numbers as such (with gaps a column had 1.0 for 1); other
    numbers; else texts. An ordered categorical keeps its order."""
    import pandas as pd

    if is_ordered(column):
        codes = column.cat.codes.to_numpy()
        used = np.bincount(codes[codes >= 0], minlength=len(column.cat.categories)) > 0
        return Values(_plain(column.cat.categories[used].to_series()), np.append(used.cumsum() - 1, -1)[codes])
    places, found = pd.factorize(column)   # a value is looked at once, not in each row
    different, order = np.unique(_plain(pd.Series(found)), return_inverse=True)
    return Values(different, np.append(order, -1)[places])


def _plain(column: pd.Series) -> np.ndarray:
    from pandas.api.types import infer_dtype

    kind = infer_dtype(column)
    if kind == "boolean":
        return column.to_numpy(dtype=bool)
    if kind == "integer":   # as they are: fractional numbers would take long IDs for one
        try:
            return column.to_numpy(dtype=np.int64)
        except OverflowError:   # longer than any number here
            return column.astype(str).to_numpy(dtype=str)
    if kind in NUMBERS:
        values = column.to_numpy(dtype=np.float64)
        return values.astype(np.int64) if ((values == values.round()) & (abs(values) < 2.0**63)).all() else values
    return np.array(list(map(str, column)))
