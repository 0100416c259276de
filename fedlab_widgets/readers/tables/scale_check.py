"""Finding a column that one table records in another unit, from counts, means and variances alone."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ...core.text import listed

if TYPE_CHECKING:
    import pandas as pd  # slow to import

Moments = tuple[int, float, float]   # count, mean and variance
MIN_SAMPLES = 10   # of a site, and of the values behind a mean
SHIFT = 3          # standard deviations between two means; pounds are about 3.5 from kilograms
FACTOR = 5         # between two standard deviations; few units differ by less without shifting the mean
FIX = "check its unit, its decimal sign and any code for missing values"


def is_far(one: Moments, other: Moments) -> bool:
    """Whether two columns differ by more than two populations usually do.

    >>> is_far((300, 108.0, 260.0), (600, 6.0, 0.8)), is_far((300, 70.0, 100.0), (600, 55.0, 100.0))
    (True, False)
    """
    (_, mean, variance), (_, other_mean, other_variance) = sorted((one, other), key=lambda each: -each[2])
    if variance <= (1e-9 * mean) ** 2:   # both are constant, as a site's number is
        return False
    if abs(mean - other_mean) > SHIFT * math.sqrt((variance + other_variance) / 2):
        return True
    if other_variance <= (1e-9 * other_mean) ** 2:
        return False
    # If a few large values make the spread, a small table may lack them by chance.
    is_erratic = min(one[0], other[0]) * mean**2 / (mean**2 + variance) < MIN_SAMPLES
    return math.sqrt(variance / other_variance) > (10 * FACTOR if is_erratic else FACTOR)


def described(moments: Moments) -> str:
    """The mean and the standard deviation, as in "6 ± 0.9"."""
    return " ± ".join(f"{float(f'{value:.3g}'):g}" for value in (moments[1], math.sqrt(moments[2])))


def mismatch(column: Any, tables: Mapping[str, Moments]) -> str:
    """A sentence on the tables whose column is far from that of the median table; "" if there are none."""
    if len(tables) < 2:
        return ""
    ranked = sorted(tables, key=lambda name: tables[name][1] ** 2 + tables[name][2])
    typical = max(ranked[(len(ranked) - 1) // 2], ranked[len(ranked) // 2], key=lambda name: tables[name][0])
    odd = [f"{described(own)} at {name}" for name, own in tables.items() if is_far(own, tables[typical])]
    if not odd:
        return ""
    if len(odd) > 4:
        odd[3:] = [f"far off at {len(odd) - 3:,} more"]
    return f"column {column!r} is {listed(odd)}, but {described(tables[typical])} at {typical}; {FIX}"


def mismatches_by_source(frame: pd.DataFrame, source: Any, columns: Iterable[Any]) -> Iterator[str]:
    """The same for the numeric `columns` of stacked tables. The column `source` names each row's table."""
    for name in columns:
        if frame[name].dtype.kind not in "iuf" or frame[name].nunique() <= 2:   # a flag has no unit
            continue
        values = frame[name].astype(float)
        by_table = values.where(values.abs() < math.inf).groupby(frame[source], observed=True)
        counts = by_table.count()
        each = zip(counts.index, counts, by_table.mean(), by_table.var(ddof=0), strict=True)
        known = {str(table): (count, mean, variance) for table, count, mean, variance in each if count >= MIN_SAMPLES}
        if sentence := mismatch(name, known):
            yield sentence
