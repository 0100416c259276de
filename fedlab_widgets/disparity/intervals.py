"""Confidence intervals for unique, redundant and masked disparity.

Percentile bootstrap intervals never contain 0, because every resampled table has some disparity by chance. These allow
for that bias. Their coverage is measured in `tests/disparity/test_intervals.py`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping

import numpy as np

from .pid import Disparity, Strata, drawn, last, solved

PARTS = ("redundant", "unique", "masked")
SPARSE = 5   # mean persons per cell below which resampling underestimates the bias, and no interval is given
Ranges = Mapping[str, tuple[float, float]]


def confidence_intervals(found: Disparity, null: Ranges, draws: int = 200) -> dict[str, tuple[float, float]]:
    """Approximate 95% confidence intervals for the three parts, for a fixed model and new samples of the same clients.

    Each extends from the estimate by the upper 97.5% deviation of the bootstrap values from their mean, and further by
    the bias on the side where the true value is expected. A part within its null range has a lower end of 0. If
    redundant disparity may be 0, unique disparity may be all of the global disparity.

    Args:
        found: The decomposition of a table of counts.
        null: Its null ranges.
        draws: The number of bootstrap tables. Large tables of three or more groups get fewer.

    Returns:
        {part: (low, high)} in bits. NaN without counts, draws or null ranges, and for fewer than five persons per cell.

    Example:
        >>> from fedlab_widgets import decompose
        >>> low, high = decompose([[[400, 100], [100, 400]], [[100, 400], [400, 100]]]).interval["masked"]
        >>> 0.2 < low < 0.278 < high < 0.35
        True
    """
    strata = found.counts if isinstance(found.counts, Strata) else [] if found.counts is None else [found.counts]
    samples = sum(table.sum() for table in strata)
    sparse = (found.persons.person[-1] + 1 if found.persons else samples) < SPARSE * sum(map(_cells, strata))
    if not strata or not draws or sparse or math.isnan(null["unique"][1]):
        return dict.fromkeys(PARTS, (math.nan, math.nan))
    rng, draws = np.random.default_rng(0), drawn(draws, 0.95, "client", strata[0].shape)
    tables = found.persons.resampled(draws, rng) if found.persons else [
        rng.multinomial(table.sum(), table.ravel() / table.sum(), draws).reshape(-1, *table.shape) for table in strata]
    resampled = last(solved(tables))
    ends = {}
    for name in PARTS:
        bits, values = getattr(found, name), resampled[name]
        bias, reach = values.mean() - bits, max(np.quantile(values, 0.975) - values.mean(), 2 * values.std())
        low = bits - max(bias, sum(null[name]) / 2) - reach if bits > null[name][1] else 0.0
        ends[name] = max(float(low), 0.0), float(bits - min(bias, 0) + reach)
    if not ends["redundant"][0]:   # chance differences between clients make unique disparity look redundant
        root = math.sqrt(found.global_disparity)   # its error has a constant variance on this scale, even near 0
        error = math.sqrt(np.mean((np.sqrt(resampled["global_disparity"]) - root) ** 2))
        ends["unique"] = ends["unique"][0], max(ends["unique"][1], (root + 2 * error) ** 2)
    return ends


def _cells(table: np.ndarray) -> int:
    """The number of cells of a table [group, prediction, client], without pairs of group and client that are empty."""
    return int(np.count_nonzero(table.sum(1)) * np.count_nonzero(table.sum((0, 2))))
