"""The one rule that decides whether a difference is real: a 95% interval, and the verdict that follows from it."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from statistics import NormalDist
from typing import TYPE_CHECKING, Literal

import numpy as np

from ...disparity.group_gaps import LEVEL

if TYPE_CHECKING:
    from ..report.run_metrics import Metric

Verdict = Literal["better", "worse", "equal", "undecided"]
Values = Sequence[float] | np.ndarray

NEGLIGIBLE_FRACTION = 0.005  # of a metric that is shown in percent or points
NEGLIGIBLE_SHARE = 0.01  # of the value of any other metric
RECENT = 10  # evaluations from which the variation between rounds is estimated
MIN_EVALUATIONS = 4  # with fewer, it cannot be told from a trend
MIN_STEADY = 7  # evaluations; with fewer, noise alone too often puts the same run ahead in all of them
SETTLED = 3  # the last evaluations, whose range shows how much a short run's lead still moves
UNLIMITED = -math.inf, math.inf


@dataclass(frozen=True)
class Effect:
    """How a metric differs between two results.

    Attributes:
        metric: The metric, with its label, unit and direction.
        before: Its value in the first result, or its mean over seeds.
        after: The same for the second result.
        margin: Half the width of the difference's 95% interval; NaN if it is unknown.
        limits: What else is known of the difference. The interval ends there.
    """

    metric: Metric
    before: float
    after: float
    margin: float
    limits: tuple[float, float] = UNLIMITED

    @property
    def difference(self) -> float:
        """`after - before`. Two infinite values, such as the epsilons of runs without privacy, differ by 0."""
        return 0.0 if self.after == self.before else self.after - self.before

    @property
    def gain(self) -> float:
        """The difference, with the sign that makes an improvement positive."""
        return self.difference if self.metric.higher_is_better else -self.difference

    @property
    def low(self) -> float:
        return float(np.maximum(self.difference - self.margin, self.limits[0]))

    @property
    def high(self) -> float:
        return float(np.minimum(self.difference + self.margin, self.limits[1]))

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
        return abs(self.difference) + self.margin <= self.tolerance

    @property
    def exceeds_tolerance(self) -> bool:
        """Whether the measured difference would matter if it were real."""
        return abs(self.difference) > self.tolerance

    @property
    def direction(self) -> int:
        """1 if the metric clearly rose, -1 if it clearly fell, and otherwise 0."""
        if self.is_negligible:
            return 0
        return int(self.low > 0) - int(self.high < 0)

    @property
    def verdict(self) -> Verdict:
        """Whether the second result is better, worse, equal or undecided."""
        if self.is_negligible:
            return "equal"
        if not self.direction or self.metric.higher_is_better is None:
            return "undecided"
        return "better" if (self.direction > 0) == self.metric.higher_is_better else "worse"


def over_seeds(
    metric: Metric, before: Values, after: Values, samples: float | None = None, comparisons: int = 1
) -> Effect:
    """Compare two results by the paired t interval of their differences.

    Args:
        metric: What the values measure.
        before: The first result's value for each seed.
        after: The second result's, for the same seeds. A seed with a NaN on either side is left out.
        samples: For a fraction, the number of held-out samples behind it. Seeds share them, so however well the seeds
            agree, the interval is never narrower than `binomial_error` allows.
        comparisons: The number of comparisons that share the error rate of 5% (Bonferroni).

    Returns:
        The effect. With fewer than two seeds its margin is NaN, so it is undecided. Values that are identical for
        every seed are taken to come from the same models, and are equal.

    Example:
        >>> from fedlab_widgets.runs.report.run_metrics import describe
        >>> over_seeds(describe("accuracy"), [0.80, 0.85, 0.90], [0.83, 0.88, 0.94]).verdict
        'better'
    """
    pairs = np.array([before, after], dtype=float)
    first, second = pairs[:, ~np.isnan(pairs).any(0)]
    seeds = len(first)
    if not seeds:
        return Effect(metric, math.nan, math.nan, math.nan)
    means = float(first.mean()), float(second.mean())
    if seeds < 2:
        return Effect(metric, *means, math.nan)
    if np.array_equal(first, second) or np.isinf(first).all() or np.isinf(second).all():
        return Effect(metric, *means, 0.0)
    if not np.isfinite(means).all():
        return Effect(metric, *means, math.nan)
    differences = second - first
    margin = quantile(seeds - 1, comparisons) * differences.std(ddof=1) / math.sqrt(seeds)
    effect = Effect(metric, *means, float(margin))
    return with_least_error(effect, binomial_error(effect.difference, samples), comparisons) if samples else effect


def with_least_error(effect: Effect, error: float, comparisons: int = 1) -> Effect:
    """The effect with an interval that is at least as wide as this standard error requires."""
    return replace(effect, margin=float(np.maximum(effect.margin, quantile(math.inf, comparisons) * error)))


def with_agreement(effect: Effect, by_seed: Sequence[Effect], sampling_margin: float = 0.0) -> Effect:
    """If one result leads with every seed, and clearly with some, its least lead is a limit.

    The t interval of a few seeds grows with an effect that varies, and so could hide a collapse in every one of them.
    """
    is_clear = [bool(each.direction) for each in by_seed]
    if not (any(is_clear) if len(by_seed) > 2 else all(is_clear)):  # two seeds agree by chance every other time
        return effect
    differences = np.array([each.difference for each in by_seed])
    return replace(effect, limits=_least_lead(differences, effect.difference, sampling_margin))


def _least_lead(differences: np.ndarray, lead: float, margin: float) -> tuple[float, float]:
    """The limits of a `lead` with this margin, if all the differences have its sign.

    The least difference gets the same relative margin, because sampling error shrinks with it, as when a loss explodes.
    """
    if not margin < abs(lead) < math.inf:
        return UNLIMITED
    certain = 1 - margin / abs(lead)
    if differences.min() > 0:
        return float(differences.min() * certain), math.inf
    return (-math.inf, float(differences.max() * certain)) if differences.max() < 0 else UNLIMITED


def of_single_runs(metric: Metric, before: Values, after: Values, error: float, comparisons: int = 1) -> Effect:
    """Compare two single runs, allowing for sampling error and for the variation between rounds.

    Args:
        metric: What the values measure.
        before: The first run's evaluations, up to the one that is compared.
        after: The second run's. The two are aligned at their ends.
        error: The sampling error of the last difference.
        comparisons: As in `over_seeds`.

    Returns:
        The effect. Its interval cannot include what another seed would change.

    Example:
        >>> from fedlab_widgets.runs.report.run_metrics import describe
        >>> of_single_runs(describe("parity_gap"), [0.17] * 8, [0.17] * 7 + [0.01], 0.01).verdict
        'better'
    """
    differences = _differences(before, after)
    # The last evaluation is left out, or the effect of post-processing would count as noise.
    earlier = differences[:-1]
    # So is the first third, if enough remain: there, a learning curve bends too much for a linear trend.
    window = min(RECENT, max(2 * len(earlier) // 3, MIN_EVALUATIONS + 1))
    deviation, degrees = _variation(earlier[-window:])
    sampling_margin = quantile(math.inf, comparisons) * error
    margin = math.hypot(sampling_margin, quantile(degrees, comparisons) * deviation)
    effect = Effect(metric, float(before[-1]), float(after[-1]), margin, _limits(differences, sampling_margin))
    if effect.direction and not effect.exceeds_tolerance:  # it is real for these models, but another seed may undo it
        return replace(effect, margin=max(margin, abs(effect.difference)), limits=UNLIMITED)
    return effect


def shows_variation(before: Values, after: Values) -> bool:
    """Whether `of_single_runs` can allow for the variation between rounds, or there is none before the last."""
    differing = len(_differences(before, after))
    return differing > MIN_EVALUATIONS or (differing <= 1 and min(len(before), len(after)) > MIN_EVALUATIONS)


def _differences(before: Values, after: Values) -> np.ndarray:
    """Without the first rounds that a branch shares with its parent: the step at their end is no variation.

    A single shared round stays, since many methods begin like FedAvg.
    """
    length = min(len(before), len(after))
    differences = np.subtract(after[len(after) - length :], before[len(before) - length :])
    return differences if differences[:2].any() else np.trim_zeros(differences, "f")


def _limits(differences: np.ndarray, sampling_margin: float) -> tuple[float, float]:
    """If one run leads in each of the last evaluations, and ends beyond sampling error, its least lead is a limit.

    A model can swing by ten points, or still be learning fast, and yet never come near the other one.
    """
    if len(differences) <= MIN_EVALUATIONS:
        return UNLIMITED
    if len(differences) < MIN_STEADY and abs(differences).min() <= np.ptp(differences[-SETTLED:]):
        return UNLIMITED  # the lead has not settled
    return _least_lead(differences[-RECENT - 1 :], differences[-1], sampling_margin)


def _variation(values: np.ndarray) -> tuple[float, float]:
    """The standard deviation of a series around its linear trend, and its degrees of freedom."""
    if len(values) < MIN_EVALUATIONS:
        return 0.0, math.inf
    steps = np.arange(len(values)) - (len(values) - 1) / 2
    residuals = values - values.mean() - steps * (steps @ values) / (steps @ steps)
    degrees = len(values) - 2
    return math.sqrt(residuals @ residuals / degrees), degrees


def of_totals(metric: Metric, before: Values, after: Values) -> Effect:
    """Compare a cumulative cost of two single runs. It is exact, but varies with the clients that are sampled."""
    length = min(len(before), len(after))
    # The first and last rounds are left out, because some messages are sent only then.
    differences = np.diff(np.subtract(after[:length], before[:length]))[:-1]
    margin = 0.0
    if len(differences) >= MIN_EVALUATIONS:
        margin = quantile(len(differences) - 1) * math.sqrt(length) * differences.std(ddof=1)
    return Effect(metric, float(before[-1]), float(after[-1]), float(margin))


def binomial_error(fraction: float, samples: float) -> float:
    """The standard error of a fraction, with two successes and two failures added so that it is never 0.

    For a difference on the same samples it is a lower bound, since at least that fraction of the predictions changed.
    """
    adjusted = (min(abs(fraction), 1) * samples + 2) / (samples + 4)
    return math.sqrt(adjusted * (1 - adjusted) / (samples + 4))


def with_sign_test(effect: Effect, samples: int, comparisons: int = 1) -> Effect:
    """The effect on an accuracy, without a direction if too few samples have changed to show one.

    Even if all k changed samples go the same way, chance does that with probability 2 / 2^k.
    """
    least = math.log2(2 * comparisons / LEVEL) / samples
    if effect.direction and abs(effect.difference) < least:
        return replace(effect, margin=max(effect.margin, least), limits=UNLIMITED)
    return effect


def quantile(degrees: float, comparisons: int = 1) -> float:
    """The factor from a standard error with these degrees of freedom to the margin of its interval."""
    probability = 1 - LEVEL / (2 * comparisons)
    if math.isinf(degrees):
        return NormalDist().inv_cdf(probability)
    from scipy.special import stdtrit  # slow to import

    return float(stdtrit(degrees, probability))
