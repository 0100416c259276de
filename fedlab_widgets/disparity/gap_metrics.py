"""Every difference and ratio between groups, and its name, from a table of counts [group, label, prediction]."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import permutations, product

import numpy as np

from .criteria import CRITERIA, NEGATIVES, POSITIVES

Rates = Mapping[str, np.ndarray]  # [..., group], by the subset of the samples


def selection_rates(counts: np.ndarray, favourable: int) -> Rates:
    """Those of counts [..., group, label, prediction]. A rate among no samples is NaN."""
    selected, sizes = counts[..., favourable], counts.sum(-1)
    is_positive = np.arange(counts.shape[-2]) == favourable
    labels = {"": np.ones_like(is_positive), POSITIVES: is_positive, NEGATIVES: ~is_positive}
    with np.errstate(invalid="ignore"):
        return {among: selected[..., own].sum(-1) / sizes[..., own].sum(-1) for among, own in labels.items()}


@dataclass(frozen=True)
class GapMetric:
    """A criterion's difference or ratio, over all groups or for a `pair`.

    >>> GapMetric("parity").name, GapMetric("odds", is_ratio=True, on_test_set=True, pair=("a", "b")).name
    ('parity_gap', 'test_odds_ratio(a / b)')
    """

    criterion: str
    is_ratio: bool = False
    on_test_set: bool = False
    pair: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        stem = f"{'test_' * self.on_test_set}{self.criterion}_{'ratio' if self.is_ratio else 'gap'}"
        return f"{stem}({self.operator.join(self.pair)})" if self.pair else stem

    @property
    def operator(self) -> str:
        return " / " if self.is_ratio else " - "

    @property
    def among(self) -> tuple[str, ...]:
        """The subsets of the samples in which it compares rates."""
        return CRITERIA[self.criterion].among

    def values(self, rates: Rates, groups: Sequence[str], signed: bool = True) -> np.ndarray:
        """The highest rate minus the lowest, or the lowest over the highest; NaN unless two groups have one.

        If `signed`, a pair keeps its order. Equalised odds has none, since its two rates may disagree.
        """
        places = [groups.index(group) for group in self.pair or groups]
        compared = np.stack([rates[among][..., places] for among in self.among])
        low, high = np.fmin.reduce(compared, -1), np.fmax.reduce(compared, -1)
        with np.errstate(divide="ignore", invalid="ignore"):
            if signed and self.pair and len(self.among) == 1:
                first, second = compared[0, ..., 0], compared[0, ..., 1]
                found = first / second if self.is_ratio else first - second
            else:
                found = np.fmin.reduce(low / high) if self.is_ratio else (high - low).max(0)
        is_defined = (np.isfinite(compared).sum(-1) > 1).all(0) & np.isfinite(found)
        return np.where(is_defined, found, np.nan)

    def linearised(self, low: float, high: float) -> tuple[float, tuple[float, float]]:
        """The unsigned value for two rates, and its derivatives by them. A ratio needs `high` above 0."""
        if self.is_ratio:
            return low / high, (1 / high, -low / high**2)
        return high - low, (-1, 1)


_KINDS = product((False, True), (False, True), CRITERIA)
OVERALL = {gap.name: gap for gap in (GapMetric(criterion, is_ratio, test) for test, is_ratio, criterion in _KINDS)}


def stem(name: str) -> str:
    """A metric's name without its pair of groups."""
    return name.partition("(")[0]


def gap_named(name: str, groups: Sequence[str]) -> GapMetric | None:
    """The gap that a user asks for; None for any other metric, or for a pair that is not among these groups."""
    overall = OVERALL.get(stem(name))
    if overall is None or name in OVERALL:
        return overall
    pairs = permutations([group for group in groups if group in name], 2)  # their names may contain an operator
    return next((gap for pair in pairs if (gap := replace(overall, pair=pair)).name == name), None)
