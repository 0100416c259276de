"""Gaps between groups: their simultaneous confidence intervals, and the choice of the pair that reports show."""

from __future__ import annotations

import itertools
import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache

import numpy as np

from .criteria import comparable
from .persons import GROUP, PersonTable

LEVEL = 0.05            # the chance of any false finding in a family of comparisons
Z = 1.959963984540054   # of a 95 % interval
FEW = 20                # samples below which a group is too small to judge, unless its gap is significant
FEW_SHARE = 0.1         # the share of LEVEL for all pairs with such a group
METHOD = "Newcombe's hybrid score method"
EXACT = "Newcombe's method with Clopper–Pearson limits"
Limits = tuple[float, float]


@dataclass(frozen=True)
class Rate:
    """So many of the n rows of a group were given the favourable answer. `rate` is 0 to 1, NaN for n = 0."""

    group: str
    n: int
    positives: int
    effective_share: float = field(default=1.0, repr=False, compare=False)   # of n; below 1 if persons repeat

    @property
    def rate(self) -> float:
        return self.positives / self.n if self.n else math.nan


@dataclass(frozen=True)
class Gap:
    """Rate of `first` minus rate of `second`, in percentage points, with the ends of its 95 % interval.

    The interval's error rate is 5% divided by `comparisons`; `method` names it.
    """

    first: Rate
    second: Rate
    points: float
    low: float
    high: float
    comparisons: float = 1
    method: str = METHOD

    @property
    def clear(self) -> bool:
        """Whether the interval leaves zero out."""
        return self.low > 0 or self.high < 0

    @property
    def least(self) -> float:
        """How far the interval stays from zero, below 0 where it holds zero."""
        return max(self.low, -self.high)

    @property
    def few(self) -> bool:
        return min(self.first.n, self.second.n) < FEW


def gap(first: Rate, second: Rate, z: float = Z) -> Gap | None:
    """The difference of two rates with its 95 % interval, in percentage points; None where a group has no rows.

    z: another quantile of the normal distribution, for another interval.

    Source: Newcombe (1998), method 10: Wilson's limits l and u of each rate p give d - sqrt((p1 - l1)^2 + (u2 - p2)^2)
    to d + sqrt((u1 - p1)^2 + (p2 - l2)^2). Its example is in the tests.

    >>> told = gap(Rate("A", 70, 56), Rate("B", 80, 48))
    >>> round(told.points, 2), round(told.low, 2), round(told.high, 2)
    (20.0, 5.24, 33.39)
    """
    if not first.n or not second.n:
        return None
    return Gap(first, second, *_difference(first.rate, second.rate, wilson(first, z), wilson(second, z)))


def _difference(p1: float, p2: float, first: Limits, second: Limits) -> tuple[float, float, float]:
    low, high = math.hypot(p1 - first[0], second[1] - p2), math.hypot(first[1] - p1, p2 - second[0])
    return 100 * (p1 - p2), 100 * (p1 - p2 - low), 100 * (p1 - p2 + high)


def wilson(rate: Rate, z: float = Z) -> tuple[float, float]:
    """The 95 % limits of a rate, 0 to 1. Source: Wilson (1927)."""
    n, p = rate.n * rate.effective_share, rate.rate
    middle, half = p + z * z / (2 * n), z * math.sqrt(p * (1 - p) / n + z * z / (4 * n * n))
    return max(0.0, (middle - half) / (1 + z * z / n)), min(1.0, (middle + half) / (1 + z * z / n))


@lru_cache(4096)
def exact_limits(n: float, positives: float, comparisons: float = 1) -> Limits:
    """The Clopper–Pearson limits of a rate, 0 to 1, that hold with 95% for so many comparisons at once."""
    from scipy.special import betaincinv  # slow to import

    tail, others = LEVEL / 2 / comparisons, n - positives
    return (float(betaincinv(positives, others + 1, tail)) if positives else 0.0,
            float(betaincinv(positives + 1, others, 1 - tail)) if others else 1.0)


def simultaneous_gap(first: Rate, second: Rate, comparisons: float = 1) -> Gap:
    """The gap of two non-empty groups, with an interval that allows for so many comparisons (Bonferroni).

    Wilson's limits are too narrow in the far tails and for expected counts below 5: one selected person would differ
    significantly from a rate of 20%. So `gap` serves only a single comparison whose verdict does not rest on them.
    """
    single = gap(first, second) if comparisons == 1 else None
    pooled = (first.positives + second.positives) / (first.n + second.n)
    effective = [(rate.n * rate.effective_share, rate.positives * rate.effective_share) for rate in (first, second)]
    if single and (not single.clear or min(effective)[0] * min(pooled, 1 - pooled) >= 5):
        return single
    limits = (exact_limits(n, positives, comparisons) for n, positives in effective)
    exact = Gap(first, second, *_difference(first.rate, second.rate, *limits), comparisons, EXACT)
    return single if single and exact.clear else exact


def ranked_gaps(rates: Sequence[Rate], families: int = 1) -> list[Gap]:
    """The gaps of all pairs of non-empty groups, each with the higher rate first, by the lower end of their intervals.

    The intervals hold together, also with those of other calls if these are `families` in all. Pairs with a small group
    share a tenth of the error rate, so that no number of such groups can take the power from the others. Unless
    they are significant, they come last.

    >>> found = ranked_gaps([Rate("north", 1000, 300), Rate("south", 1000, 600), Rate("coast", 1, 1)])[0]
    >>> found.first.group, found.second.group, round(found.low, 1), round(found.high, 1)
    ('south', 'north', 25.6, 34.3)
    """
    pairs = list(itertools.combinations(sorted((rate for rate in rates if rate.n), key=lambda rate: -rate.rate), 2))
    large = math.comb(sum(rate.n >= FEW for rate in rates), 2)
    of_large = of_small = float(len(pairs))
    if 0 < large < len(pairs):
        of_large, of_small = large / (1 - FEW_SHARE), (len(pairs) - large) / FEW_SHARE
    found = (simultaneous_gap(a, b, families * (of_small if min(a.n, b.n) < FEW else of_large)) for a, b in pairs)
    return sorted(found, key=lambda each: (each.clear or not each.few, each.low), reverse=True)


def subset_gaps(counts: np.ndarray, groups: Sequence[str], favourable: int | None,
                criterion: str = "parity", persons: PersonTable | None = None) -> dict[str, list[Gap]]:
    """The ranked gaps in each subset of counts [client, group, label, prediction] that a criterion compares."""
    subsets = comparable(counts, favourable or 0, "parity" if favourable is None else criterion)
    return {among: ranked_gaps(group_rates(table.sum(0), groups, favourable, persons, among), len(subsets))
            for among, table in subsets.items()}


def criterion_gaps(counts: np.ndarray, groups: Sequence[str], favourable: int | None,
                   criterion: str = "parity", persons: PersonTable | None = None) -> tuple[str, list[Gap]]:
    """The one of the `subset_gaps` with the clearest gap.

    Equalised odds takes the larger of its two gaps, unless only the other is significant, or large enough to judge.
    """
    found = subset_gaps(counts, groups, favourable, criterion, persons)
    rank = {among: (gap.clear, gap.clear or not gap.few, gap.points) for among, (gap, *_) in found.items()}
    return max(found.items(), key=lambda item: rank[item[0]], default=("", []))


def group_rates(counts: np.ndarray, groups: Sequence[str], favourable: int | None,
                persons: PersonTable | None = None, among: str = "") -> tuple[Rate, ...]:
    """Each group's selection rate in counts [group, label, prediction]; without a favourable label, its accuracy."""
    given = np.einsum("gll->g", counts) if favourable is None else counts[:, :, favourable].sum(1)
    shares = persons.effective_shares(favourable, [GROUP], among) if persons else np.ones(len(groups))
    return tuple(map(Rate, groups, counts.sum((1, 2)).tolist(), given.tolist(), shares.tolist()))


def too_small(gaps: Sequence[Gap]) -> list[str]:
    """The groups of these gaps that have few samples and differ significantly from no other."""
    judged = {rate.group for each in gaps if each.clear for rate in (each.first, each.second)}
    return sorted({rate.group for each in gaps for rate in (each.first, each.second) if rate.n < FEW} - judged)


def lower_tail(n: int, k: int, total: int, good: int) -> float:
    """Fisher's exact test: P(X <= k) for a hypergeometric X and k below its mean. scipy.stats is slow to import."""
    others = total - n
    here = math.exp(_log_comb(n, k) + _log_comb(others, good - k) - _log_comb(total, good))
    i = np.arange(k, max(good - others, 0), -1.0)
    return here * (1 + float(np.cumprod(i * (others - good + i) / ((n - i + 1) * (good - i + 1))).sum()))


def _log_comb(n: int, k: int) -> float:
    return math.lgamma(n + 1) - math.lgamma(k + 1) - math.lgamma(n - k + 1)
