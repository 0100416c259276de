"""The rule that decides whether a difference is real."""

import math

import numpy as np
import pytest
from scipy import stats

from fedlab_widgets.runs.comparison.rule import Effect, over_samples, over_seeds, t_interval
from fedlab_widgets.runs.report.run_metrics import describe

ACCURACY, GAP, LOSS, EPSILON = map(describe, ("accuracy", "parity_gap", "loss", "epsilon"))


@pytest.mark.parametrize("seeds", [5, 12])
def test_the_interval_over_five_or_more_seeds_is_scipys(seeds):
    before, after = np.random.default_rng(1).normal(0.8, 0.02, (2, seeds))
    effect, test = over_seeds(ACCURACY, before, after), stats.ttest_rel(after, before)
    assert (effect.low, effect.high) == pytest.approx(tuple(test.confidence_interval())) and not effect.by_seed
    shared = t_interval(ACCURACY, before, after, comparisons=5)
    assert (shared.low, shared.high) == pytest.approx(tuple(test.confidence_interval(0.99)))


@pytest.mark.parametrize(
    "after, verdict",
    [
        ([0.7, 0.4, 0.1], "worse"),
        ([0.81, 0.9, 0.81, 0.82], "better"),
        ([0.81, 0.4, 0.1], "undecided"),
        ([0.797, 0.4, 0.1], "worse"),
        ([0.8, 0.4, 0.1], "undecided"),
        ([0.797, 0.78, 0.77], "undecided"),
        ([0.79, 0.78, 0.79], "worse"),
        ([0.797, 0.803], "equal"),
        ([0.7, math.nan, 0.1], "worse"),
    ],
)
def test_a_few_seeds_decide_if_all_agree_beyond_the_tolerance(after, verdict):
    effect = over_seeds(ACCURACY, [0.8] * len(after), after)
    differences = [value - 0.8 for value in after if not math.isnan(value)]
    assert effect.verdict == verdict and effect.by_seed == pytest.approx(differences)
    assert (effect.low, effect.high) == pytest.approx((min(differences), max(differences)))


def test_one_pair_of_values_decides_nothing():
    assert over_seeds(ACCURACY, [0.8, math.nan], [0.1, 0.1]).verdict == "undecided"


@pytest.mark.parametrize("seeds", [3, 5])
def test_infinite_epsilons_can_be_compared(seeds):
    none, some = [math.inf] * seeds, np.linspace(2, 3, seeds)
    verdicts = [over_seeds(EPSILON, *sides).verdict for sides in ((none, some), (some, none), (none, none))]
    assert verdicts == ["better", "worse", "equal"]


def test_the_verdict_follows_from_the_interval_and_the_direction():
    cases = {
        (ACCURACY, 0.8, 0.83, 0.02): "better",
        (GAP, 0.1, 0.13, 0.02): "worse",
        (ACCURACY, 0.8, 0.8, 0.02): "undecided",
        (ACCURACY, 0.8, 0.803, 0.001): "equal",
        (ACCURACY, 0.8, 0.9, math.nan): "undecided",
        (LOSS, 1000, 1005, 1): "equal",
        (LOSS, 0.002, 0.001, 0.0001): "better",
        (EPSILON, math.inf, 3, 0): "better",
    }
    assert {case: Effect.with_margin(*case).verdict for case in cases} == cases


def test_an_interval_is_open_beyond_the_possible_values():
    effect = over_samples(ACCURACY, 0.97, 0.9, error=0.1).within(0, 1)
    assert effect.ends == pytest.approx((-0.07 - 0.196, math.nan), abs=1e-4, nan_ok=True)
    assert "a" in effect.interval_text("a", "Z") and "Z" not in effect.interval_text("a", "Z")


def test_the_interval_of_a_closed_gap_keeps_its_coverage():
    covered = []
    for before in np.random.default_rng(0).normal(0.2, 0.04, 1000):
        low, high = over_samples(GAP, before, 0.005, error=0.04).within(0, 1).ends
        covered.append(not low > -0.195 and not high < -0.195)
    assert np.mean(covered) > 0.94
