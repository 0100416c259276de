"""How a column of a data frame becomes features, and how outcomes, groups and clients are read from one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal, NamedTuple, NotRequired, TypedDict

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.text import words_in
from .table_schema import GAP, numbers

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

MOST_VALUES = 100   # different texts of a column: each becomes a feature
NUMBERS = {"integer", "floating", "mixed-integer-float", "decimal"}
DATES = {"datetime64", "datetime", "date"}
REFUSED = {"timedelta64", "timedelta", "time", "complex", "bytes"}


NUMBERED = {"id", "uuid", "nr", "nbr", "number", "index", "key", "unnamed"}   # words in names of such columns


def counts_rows(column: pd.Series) -> bool:
    """Whether it numbers the rows, by its name and values: in a sorted table it would give the outcome away."""
    return column.dtype.kind in "iuf" and bool(words_in(column.name) & NUMBERED) and column.is_unique and bool(
        (column % 1 == 0).all())


class Kind(NamedTuple):
    """What a column is made into: its features by name, or why it makes none.

    values: all categories. held: those that become a feature each.
    """

    sort: str   # "number", "date" or "text"
    features: tuple[str, ...] = ()
    held: tuple[str, ...] = ()
    useless: str = ""
    values: tuple[str, ...] = ()
    is_suspected: bool = False   # whether it is useless only by our guess, which the user must hear of


class LearntTexts(TypedDict):
    """What was learnt of a column of texts."""

    name: str
    sort: Literal["text"]
    features: list[str]
    held: list[str]
    values: NotRequired[list[str]]
    party: NotRequired[str]
    scale: NotRequired[float]


class LearntNumbers(TypedDict):
    """What was learnt of a column of numbers or dates."""

    name: str
    sort: Literal["number", "date"]
    features: list[str]
    held: list[str]
    median: float
    mean: float
    deviation: float
    whole: NotRequired[bool]
    party: NotRequired[str]
    scale: NotRequired[float]


def kind_of(column: pd.Series) -> Kind:
    """How a column becomes features. Raises BadInput for what cannot be one."""
    from pandas.api.types import infer_dtype

    name, found = str(column.name), infer_dtype(column)
    if found in REFUSED:
        raise BadInput(f"column {name!r} contains values of type {found}, which are not numbers, text, dates or "
                       "booleans; exclude it, or convert it to numbers first")
    try:
        kind = fitted_kind(column, "date" if found in DATES else "number" if found in NUMBERS else "text")
    except OverflowError:
        raise BadInput(f"column {name!r} contains integers that are too large to be features; exclude it") from None
    held = kind.values
    if len(held) > MOST_VALUES or len(held) == len(column):
        why = f"at most {MOST_VALUES} can become features" if len(held) > MOST_VALUES else "no value occurs twice"
        raise BadInput(f"column {name!r} has {len(held):,} distinct text values ({held[0]!r:.40}, …) in "
                       f"{len(column):,} rows, but {why}; exclude it if it is an ID, a name, a date as text or free "
                       f"text, or merge its values first. To learn from texts, {advice('texts', 'use fl.from_texts')}")
    return kind


def fitted_kind(column: pd.Series, sort: str) -> Kind:
    """The features that the values of a column of this sort give."""
    name = str(column.name)
    if sort != "text":
        values = numbers(column, sort)
        gaps = np.isnan(values)
        known = values[~gaps]
        varies = known.size > 0 and known.min() < known.max()
        features = (*((name,) if varies else ()), *((f"{name} is missing",) if gaps.any() else ()))
        return Kind(sort, features) if varies or 0 < known.size < len(column) else Kind(sort, useless=_empty(column))
    held = tuple(sorted({str(v) for v in _different(column)} | ({GAP} if column.hasnans else set())))
    if is_ordered(column):
        held = tuple(value for value in dict.fromkeys((GAP, *map(str, column.cat.categories))) if value in held)
    shown = held[1:] if len(held) == 2 else held   # of two the later one says it all
    if len(held) < 2:
        return Kind("text", useless=_empty(column))
    return Kind("text", tuple(f"{name} = {v}" for v in shown), shown, values=held)


def is_ordered(column: Any) -> bool:
    """Whether a column or array is an ordered categorical."""
    return bool(getattr(getattr(column, "dtype", None), "ordered", False))


def learnt_of(column: pd.Series, kind: Kind) -> LearntTexts | LearntNumbers:
    """What is needed to make the same features of other rows, as plain values.

    A column is centred on its median where outliers move the mean so far that float32 would merge the other values.
    """
    about = {"name": str(column.name), "sort": kind.sort, "features": list(kind.features), "held": list(kind.held)}
    if kind.sort == "text":
        return about | {"values": list(kind.values)}
    values = numbers(column, kind.sort)
    gaps = np.isnan(values)
    values[gaps] = np.nanmedian(values)
    median, mean = float(np.median(values[~gaps])), float(values.mean())
    low, high = np.quantile(np.unique(values[::1 + len(values) // 10_000]), [0.25, 0.75], method="lower")
    merges = abs(mean - median) > 1e5 * (high - low) > 0
    return about | {"median": median, "mean": median if merges else mean,
                    "deviation": float(values.std()), "whole": bool(((values == values.round()) | gaps).all())}


def _different(column: pd.Series):
    """The different values, gaps aside. Raises BadInput for values that cannot be told apart."""
    try:
        return column.dropna().unique()
    except TypeError as error:
        raise BadInput(f"column {column.name!r} contains values that are not text ({error}); exclude it") from None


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


def _empty(column: pd.Series) -> str:
    return "the same value in every training row" if column.notna().any() else "no values in the training rows"
