"""The one rule that decides whether a difference is real."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from statistics import NormalDist
from typing import TYPE_CHECKING, Literal

import numpy as np

from ...core.language import translate
from ...disparity.group_gaps import LEVEL

if TYPE_CHECKING:
    from ..report.run_metrics import Metric

Verdict = Literal["better", "worse", "equal", "undecided"]
Values = Sequence[float] | np.ndarray

NEGLIGIBLE_FRACTION = 0.005  # of a metric that is shown in percent or points
NEGLIGIBLE_SHARE = 0.01  # of the value of any other metric
LARGE = 6  # tolerances: three points, or 6% of a value
SEEDS_FOR_INTERVAL = 5  # with fewer, the t interval is so wide that it hides large effects


@dataclass(frozen=True)
class Effect:
    """How a metric differs between two results.

    Attributes:
        metric: The metric, with its label, unit and direction.
        before: Its value in the first result, or its mean over seeds.
        after: The same for the second result.
        low: The lower end of the difference's 95% interval, or the lowest of `by_seed`; NaN if there is neither.
        high: The upper end.
        by_seed: Each seed's difference, if the seeds are too few for an interval.
        is_open: For `low` and `high`, whether the interval reaches past the metric's possible values there. The true
            difference may then lie further out, because `before` is an estimate too, so that end is not reported.
    """

    metric: Metric
    before: float
    after: float
    low: float = math.nan
    high: float = math.nan
    by_seed: tuple[float, ...] = ()
    is_open: tuple[bool, bool] = (False, False)

    @classmethod
    def with_margin(cls, metric: Metric, before: float, after: float, margin: float) -> Effect:
        """The effect whose interval extends this far to both sides of the difference."""
        difference = _difference(before, after)
        return cls(metric, before, after, difference - margin, difference + margin)

    def within(self, lowest: float, highest: float) -> Effect:
        """The same with an interval that is open where the metric would leave its possible values."""
        if self.by_seed or self.is_exact:
            return self
        low, high = np.clip([self.low, self.high], lowest - self.before, highest - self.before).tolist()
        return replace(self, low=low, high=high, is_open=(low > self.low, high < self.high))

    @property
    def ends(self) -> tuple[float, float]:
        """`low` and `high` as they are reported, with NaN for an open end."""
        return math.nan if self.is_open[0] else self.low, math.nan if self.is_open[1] else self.high

    def interval_text(self, low: str, high: str) -> str:
        """The interval in words, given its formatted ends."""
        texts = {
            (False, False): translate("{low} to {high}", low=low, high=high),
            (True, False): translate("at most {high}", high=high),
            (False, True): translate("at least {low}", low=low),
        }
        return texts.get(self.is_open, "–")

    @property
    def difference(self) -> float:
        return _difference(self.before, self.after)

    @property
    def gain(self) -> float:
        """The difference, with the sign that makes an improvement positive."""
        return self.difference if self.metric.higher_is_better else -self.difference

    @property
    def margin(self) -> float:
        """Half the distance from `low` to `high`."""
        return _difference(self.low, self.high) / 2

    @property
    def tolerance(self) -> float:
        """The largest difference that is negligible."""
        if self.metric.unit:
            return NEGLIGIBLE_FRACTION
        return NEGLIGIBLE_SHARE * min(abs(self.before), abs(self.after))

    @property
    def is_exact(self) -> bool:
        return math.isclose(self.low, self.high, abs_tol=1e-12)

    @property
    def is_negligible(self) -> bool:
        return -self.tolerance <= self.low and self.high <= self.tolerance

    @property
    def exceeds_tolerance(self) -> bool:
        """Whether the measured difference would matter if it were real."""
        return abs(self.difference) > self.tolerance

    @property
    def direction(self) -> int:
        """1 if the metric clearly rose, -1 if it clearly fell, and otherwise 0."""
        if self.is_negligible:
            return 0
        is_large = abs(self.difference) > LARGE * self.tolerance
        least = self.tolerance if self.by_seed and not is_large else 0
        return int(self.low > least) - int(self.high < -least)

    @property
    def verdict(self) -> Verdict:
        """Whether the second result is better, worse, equal or undecided."""
        if self.is_negligible:
            return "equal"
        if not self.direction or self.metric.higher_is_better is None:
            return "undecided"
        return "better" if (self.direction > 0) == self.metric.higher_is_better else "worse"


def over_seeds(metric: Metric, before: Values, after: Values) -> Effect:
    """Compare two results seed by seed: a few by the differences themselves, and more by the paired t interval.

    Args:
        metric: What the values measure.
        before: The first result's value for each seed.
        after: The second result's, for the same seeds. A seed with a NaN on either side is left out.

    Returns:
        The effect. With fewer than two seeds it is undecided.

    Example:
        >>> from fedlab_widgets.runs.report.run_metrics import describe
        >>> over_seeds(describe("accuracy"), [0.80, 0.85, 0.90], [0.83, 0.86, 0.98]).verdict
        'better'
    """
    effect = t_interval(metric, before, after)
    differences = tuple(map(_difference, *_complete_pairs(before, after)))
    if not 1 < len(differences) < SEEDS_FOR_INTERVAL:
        return effect
    return replace(effect, low=min(differences), high=max(differences), by_seed=differences)


def t_interval(metric: Metric, before: Values, after: Values, comparisons: int = 1) -> Effect:
    """As `over_seeds`, but always with the interval. Several `comparisons` share its error rate (Bonferroni)."""
    first, second = _complete_pairs(before, after)
    if not first:
        return Effect(metric, math.nan, math.nan)
    means = sum(first) / len(first), sum(second) / len(second)
    differences = [*map(_difference, first, second)]
    if len(differences) > 1 and len({*differences}) == 1:  # SciPy would divide by zero
        return Effect.with_margin(metric, *means, 0.0)
    if len(differences) < 2 or not np.isfinite(differences).all():
        return Effect(metric, *means)
    from scipy import stats  # slow to import

    low, high = stats.t.interval(1 - LEVEL / comparisons, len(first) - 1, np.mean(differences), stats.sem(differences))
    return Effect(metric, *means, float(low), float(high))


def over_samples(metric: Metric, before: float, after: float, error: float, comparisons: int = 1) -> Effect:
    """Compare two single models, given the standard error that the choice of held-out samples gives the difference."""
    return Effect.with_margin(metric, before, after, quantile(comparisons) * error)


def _complete_pairs(before: Values, after: Values) -> list[list[float]]:
    pairs = np.array([before, after], dtype=float)
    return pairs[:, ~np.isnan(pairs).any(0)].tolist()


def _difference(before: float, after: float) -> float:
    """Two infinite values, such as the epsilons of runs without privacy, differ by 0."""
    return 0.0 if after == before else after - before


def binomial_error(fraction: float, samples: float) -> float:
    """The standard error of a fraction, with two successes and two failures added so that it is never 0.

    For a difference on the same samples it is a lower bound, since at least that fraction of the predictions changed.
    """
    adjusted = (min(abs(fraction), 1) * samples + 2) / (samples + 4)
    return math.sqrt(adjusted * (1 - adjusted) / (samples + 4))


def quantile(comparisons: int = 1) -> float:
    """The factor from a standard error to the margin of its normal 95% interval."""
    return NormalDist().inv_cdf(1 - LEVEL / (2 * comparisons))
