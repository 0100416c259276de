"""How one column of a table becomes features. Each kind is fitted once, and then transforms any rows."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import PLACEHOLDERS, clean, matcher, spell

if TYPE_CHECKING:
    import pandas as pd  # slow to import

GAP = "(missing)"  # the category of missing text
OTHER = "(other)"  # in a declared schema, the category of all values that it does not list
READ_AS_NAN = {"NA", "N/A", "n/a", "None", "null", "NULL"}  # by pandas.read_csv, although they may be categories
NEITHER = 0.5  # the one feature of two categories, for any other value


@dataclass(frozen=True, kw_only=True)
class _Column:
    name: str
    features: tuple[str, ...]
    party: str | None = None  # that holds it, in a join
    scale: float = 1.0  # a factor that stored regressions of up to 0.9 have


@dataclass(frozen=True, kw_only=True)
class NumberColumn(_Column):
    """Numbers, or dates as days. They are standardised, and a missing one counts as the median.

    It has one feature unless training had only one value, and a flag for missing values if training had some.
    """

    sort: Literal["number", "date"]
    median: float
    mean: float
    deviation: float
    whole: bool = False

    @classmethod
    def fit(cls, column: pd.Series, sort: Literal["number", "date"]) -> NumberColumn | None:
        """None if all rows are alike. Where outliers move the mean too far for float32, the median is the centre."""
        name, values = str(column.name), numbers(column, sort)
        gaps = np.isnan(values)
        if gaps.all():
            return None
        values[gaps] = median = float(np.median(values[~gaps]))
        features = (name,) * bool(values.min() < values.max()) + (f"{name} is missing",) * bool(gaps.any())
        if not features:
            return None
        mean = float(values.mean())
        low, high = np.quantile(np.unique(values[:: 1 + len(values) // 10_000]), [0.25, 0.75], method="lower")
        if abs(mean - median) > 1e5 * (high - low) > 0:
            mean = median
        whole = bool(((values == values.round()) | gaps).all())
        deviation = float(values.std())
        return cls(name=name, features=features, sort=sort, median=median, mean=mean, deviation=deviation, whole=whole)

    @property
    def varies(self) -> bool:
        """Whether its values are a feature, and not only the flag."""
        return self.name in self.features

    def transform(self, column: pd.Series) -> Iterator[np.ndarray]:
        """Each feature [rows] of a column of numbers or dates."""
        values = numbers(column, self.sort)
        gaps = np.isnan(values)
        if self.varies:
            values[gaps] = self.median
            yield (values - self.mean) / self.deviation
        if len(self.features) > self.varies:
            yield gaps

    def inverse_transform(self, x: np.ndarray) -> Any:
        """The values [rows] of its features [rows, k]."""
        import pandas as pd

        values = unscaled(x[:, 0], self.mean, self.deviation) if self.varies else np.full(len(x), self.median)
        if len(self.features) > self.varies:
            values[x[:, -1] > 0.5] = np.nan
        return pd.to_datetime(np.round(values * 86400), unit="s") if self.sort == "date" else values


@dataclass(frozen=True, kw_only=True)
class TextColumn(_Column):
    """Categories, one-hot. Of two that were learnt, only the second is a feature.

    Attributes:
        held: The categories that are features.
        values: All categories. Runs of up to 0.4 did not store them.
    """

    held: tuple[str, ...]
    values: tuple[str, ...] = ()
    sort: Literal["text"] = "text"

    @classmethod
    def fit(cls, column: pd.Series) -> TextColumn | None:
        """None if all rows are alike."""
        values = categories_of(column)
        if len(values) < 2:
            return None
        held = values[1:] if len(values) == 2 else values
        features = tuple(f"{column.name} = {value}" for value in held)
        return cls(name=str(column.name), features=features, held=held, values=values)

    def transform(self, column: pd.Series, is_lenient: bool, rare: float) -> Iterator[np.ndarray]:
        """Each feature [rows]. The arguments are as in `Preparation`."""
        codes, categories = self._categories(column, is_lenient, rare)
        places: dict[str | None, int] = {value: i for i, value in enumerate(self.held)}
        found = np.array([places.get(category, -1) for category in categories], dtype=np.int16)[codes]
        if is_lenient and len(self.values) > len(self.held):
            yield np.where(np.array([category is None for category in categories])[codes], NEITHER, found == 0)
        else:
            yield from (found == i for i in range(len(places)))

    def inverse_transform(self, x: np.ndarray) -> np.ndarray:
        """The values [rows] of its features [rows, k], with None for a missing or unknown one."""
        implied = next((value for value in self.values or [OTHER] if value not in self.held), None)
        values = [None if value == GAP else value for value in (*self.held, implied, None)]
        largest = x.max(1)
        places = np.where(largest > NEITHER, x.argmax(1), len(self.held) + (largest == NEITHER))
        return np.array(values, dtype=object)[places]

    def _categories(self, column: pd.Series, is_lenient: bool, rare: float) -> tuple[np.ndarray, list[str | None]]:
        """Codes [rows], and the category of each, or None. The last is that of missing values."""
        known = self.values or self.held
        find, gap = matcher(known, is_lenient), self._gap(is_as_written="layout" in column.attrs)
        other = OTHER if is_lenient and OTHER in known else None
        codes, values = distinct(column, self.name)
        found = [find(value) or (gap if is_gap(value) else other) for value in values]
        new = [i for i, value in enumerate(values) if found[i] is None and not is_gap(value)]
        unlisted = not self.values and len(known) == 1
        if len(new) > unlisted and np.isin(codes, new).mean() > rare:
            counted = "none of the known values" if is_lenient or known == self.held else repr(known[0])
            warnings.warn(
                f"column {self.name!r} contains {min(spell(values[i]) for i in new)!r:.40}, which was not seen in "
                f"training: such rows count as {counted}; check its spelling",
                stacklevel=2,
            )
        return codes, [*found, gap]

    def _gap(self, is_as_written: bool) -> str | None:
        """The category of an empty cell, if training had one."""
        known = self.values or self.held
        lost = [value for value in known if value in READ_AS_NAN and not is_as_written]
        return next((value for value in (GAP, "?") if value in known), lost[0] if len(lost) == 1 else None)


Column = NumberColumn | TextColumn


def categories_of(column: pd.Series) -> tuple[str, ...]:
    """The distinct texts, with `GAP` for missing ones. They are sorted, unless the column is an ordered categorical."""
    try:
        found = {*map(str, column.dropna().unique())} | ({GAP} if column.hasnans else set())
    except TypeError as error:
        raise BadInput(f"column {column.name!r} contains values that are not text ({error}); exclude it") from None
    if not getattr(column.dtype, "ordered", False):
        return tuple(sorted(found))
    return tuple(value for value in dict.fromkeys((GAP, *map(str, column.cat.categories))) if value in found)


def numbers(column: pd.Series, sort: str) -> np.ndarray:
    """A typed column as a float64 copy: dates as days since 1970, and NaN for what is missing or infinite."""
    import pandas as pd

    if sort == "date":
        column = (pd.to_datetime(column, utc=True) - pd.Timestamp("1970-01-01", tz="UTC")) / pd.Timedelta(days=1)
    values = column.to_numpy(dtype=np.float64, na_value=np.nan, copy=True)
    values[~np.isfinite(values)] = np.nan
    return values


def distinct(column: pd.Series, name: str) -> tuple[np.ndarray, list[Any]]:
    """The place [rows] of each value among the distinct ones, or -1 for a missing one; and those."""
    import pandas as pd

    try:
        codes, values = pd.factorize(column)
    except TypeError as error:
        raise BadInput(f"column {name!r} contains values that are neither text nor numbers ({error})") from None
    return codes, list(values)


def is_gap(value: Any) -> bool:
    """Whether a text stands for a missing value."""
    return isinstance(value, str) and clean(value).lower() in PLACEHOLDERS | {"?", ""}


def unscaled(z: np.ndarray, mean: float, std: float) -> np.ndarray:
    """z * std + mean, rounded to the digits that float32 has preserved, so that 40 does not become 39.999999.

    >>> unscaled(np.float32([(40 - 38.58) / 13.64, (0.1 - 38.58) / 13.64]).astype(float), 38.58, 13.64).tolist()
    [40.0, 0.1]
    """
    error = 2.0**-23 * np.abs(z * std) + 1e-14 * abs(mean) + 1e-200
    digits = -np.ceil(np.log10(2 * error))
    up, down = 10.0 ** np.maximum(digits, 0), 10.0 ** np.maximum(-digits, 0)
    return np.round((z * std + mean) * up / down) * down / up + 0.0  # not -0.0
