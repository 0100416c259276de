"""The error rates and the power of the rule that decides whether a difference is real."""

import math

import numpy as np
import pytest
from scipy import stats

from fedlab_widgets.runs.comparison.rule import (
    Effect,
    of_single_runs,
    of_totals,
    over_seeds,
    shows_variation,
    with_agreement,
)
from fedlab_widgets.runs.report.run_metrics import describe

ACCURACY, GAP, LOSS = map(describe, ("accuracy", "parity_gap", "loss"))
TRIALS = 2000
MAX_FALSE = 0.05 + 3 * math.sqrt(0.05 * 0.95 / TRIALS)


def share(effects, *verdicts):
    return np.mean([effect.verdict in verdicts for effect in effects])


def seeded_effects(seeds, gain, correlation):
    """Runs with a standard deviation of two points, of which a part comes with the seed."""
    rng = np.random.default_rng(0)
    shared = math.sqrt(correlation) * rng.normal(size=(TRIALS, 1, seeds))
    values = 0.8 + 0.02 * (shared + math.sqrt(1 - correlation) * rng.normal(size=(TRIALS, 2, seeds)))
    return [over_seeds(ACCURACY, before, after + gain) for before, after in values]


def single_effects(samples, deviation, gain=0.0, rounds=30):
    """Two learning curves on the same samples, whose models disagree on an eighth of them."""
    rng = np.random.default_rng(0)
    trend = 0.8 - 0.3 * np.exp(-np.arange(rounds) / 5)
    for _ in range(TRIALS):
        both, only_first, only_second, _ = rng.multinomial(samples, [0.74, 0.06, 0.06, 0.14]) / samples
        before = trend + both + only_first - 0.8 + rng.normal(0, deviation, rounds)
        after = trend + both + only_second - 0.8 + rng.normal(0, deviation, rounds) + gain
        yield of_single_runs(ACCURACY, before, after, math.sqrt((only_first + only_second + 2 / samples) / samples))


def test_the_interval_over_seeds_is_scipys():
    before, after = np.random.default_rng(1).normal(0.8, 0.02, (2, 6))
    effect = over_seeds(ACCURACY, before, after)
    assert (effect.low, effect.high) == pytest.approx(tuple(stats.ttest_rel(after, before).confidence_interval()))


@pytest.mark.slow
@pytest.mark.parametrize("seeds, correlation", [(2, 0), (10, 0.9)])
def test_equal_methods_differ_in_at_most_one_comparison_of_twenty(seeds, correlation):
    assert share(seeded_effects(seeds, 0, correlation), "better", "worse") <= MAX_FALSE


@pytest.mark.slow
def test_real_effects_are_found_over_seeds():
    assert share(seeded_effects(10, 0.04, 0), "better") > 0.95
    assert share(seeded_effects(5, -0.02, 0.9), "worse") > 0.9


@pytest.mark.slow
@pytest.mark.parametrize("samples, deviation", [(60, 0), (10_000, 0.03)])
def test_equal_single_runs_differ_in_at_most_one_comparison_of_twenty(samples, deviation):
    assert share(single_effects(samples, deviation), "better", "worse") <= MAX_FALSE


@pytest.mark.slow
@pytest.mark.parametrize("rounds", [7, 5])
def test_that_also_holds_for_short_noisy_runs(rounds):
    assert share(single_effects(10_000, 0.1, rounds=rounds), "better", "worse") <= MAX_FALSE


@pytest.mark.parametrize("rounds", [7, 5, 6])
def test_the_bend_of_a_learning_curve_does_not_hide_a_steady_lead(rounds):
    stuck, learning = [0.764, 0.764, 0.764, 0.766, 0.768, 0.775, 0.78], [0.789, 0.84, 0.845, 0.847, 0.847, 0.85, 0.85]
    assert of_single_runs(ACCURACY, stuck[:rounds], learning[:rounds], 0.003).verdict == "better"
    slow, fast = [0.3, 0.45, 0.68, 0.74, 0.76, 0.77, 0.775], [0.82, 0.83, 0.835, 0.836, 0.84, 0.838, 0.837]
    assert of_single_runs(ACCURACY, slow[-rounds:], fast[-rounds:], 0.003).verdict == "better"


def test_equal_first_rounds_do_not_silently_remove_the_variation():
    flat = np.full(5, 0.7)
    assert of_single_runs(ACCURACY, flat, flat + [0, -0.01, -0.03, 0.04, 0.1], 0.02).verdict == "undecided"
    assert [shows_variation(flat, flat + (np.arange(5) >= shared)) for shared in (1, 2, 4)] == [True, False, True]


def test_the_rounds_before_a_branch_do_not_count_as_variation():
    parent = [0.8] * 10 + [0.2] * 10
    branch = [*parent[:14], 0.83, 0.85, 0.84, 0.85, 0.84, 0.85]
    assert of_single_runs(ACCURACY, parent, branch, 0.02, comparisons=8).low > 0.5


@pytest.mark.slow
def test_real_effects_of_single_runs_are_found_even_if_they_come_in_the_last_round():
    throughout = share(single_effects(2000, 0.005, 0.05), "better")
    at_the_end = share(single_effects(2000, 0.005, 0.05 * (np.arange(30) == 29)), "better")
    assert min(at_the_end, throughout) > 0.95


def test_a_model_that_swings_is_worse_only_if_it_never_catches_up():
    steady, swinging = [0.85] * 12, [0.55, 0.78] * 6
    behind = of_single_runs(ACCURACY, steady, swinging, 0.005)
    assert behind.verdict == "worse" and behind.high == pytest.approx(-0.07 + 1.96 * 0.005, abs=1e-5)
    swinging[5] = 0.85
    assert of_single_runs(ACCURACY, steady, swinging, 0.005).verdict == "undecided"


def test_the_verdict_follows_from_the_interval_and_the_direction():
    cases = {
        Effect(ACCURACY, 0.8, 0.83, 0.02): "better",
        Effect(GAP, 0.1, 0.13, 0.02): "worse",
        Effect(ACCURACY, 0.8, 0.8, 0.02): "undecided",
        Effect(ACCURACY, 0.8, 0.803, 0.001): "equal",
        Effect(ACCURACY, 0.8, 0.9, math.nan): "undecided",
        Effect(LOSS, 1000, 1005, 1): "equal",
        Effect(LOSS, 0.002, 0.001, 0.0001): "better",
        Effect(describe("epsilon"), math.inf, 3, 0): "better",
    }
    assert {effect: effect.verdict for effect in cases} == cases


def test_seeds_that_agree_on_one_sample_show_no_effect():
    before, after = [50 / 60] * 5, [51 / 60] * 5
    assert over_seeds(ACCURACY, before, after, samples=60).verdict == "undecided"
    assert over_seeds(ACCURACY, before, after, samples=60_000).verdict == "better"


@pytest.mark.slow
def test_bytes_that_vary_with_the_sampled_clients_rarely_differ():
    totals = np.random.default_rng(0).poisson(5, (TRIALS, 2, 20)).cumsum(-1)
    upload = describe("upload_mb")
    assert share((of_totals(upload, *pair) for pair in totals), "better", "worse") <= MAX_FALSE
    assert share((of_totals(upload, first, first / 2) for first, _ in totals), "better") == 1


def test_an_exploding_loss_is_worse_unless_its_samples_are_too_few():
    growing = [81 * 3.0**round for round in range(8)]
    for samples, verdict in ((7, "worse"), (1, "undecided")):
        assert of_single_runs(LOSS, [80] * 8, growing, growing[-1] / samples**0.5).verdict == verdict


@pytest.mark.parametrize(
    "after, margins, verdict",
    [
        ([0.7, 0.4, 0.1], [0.02] * 3, "worse"),
        ([0.79, 0.79, 0.1], [0.02] * 3, "worse"),
        ([0.81, 0.4, 0.1], [0.02] * 3, "undecided"),
        ([0.7, 0.4, 0.1], [0.9] * 3, "undecided"),
        ([0.7, 0.1], [0.02] * 2, "worse"),
        ([0.79, 0.1], [0.02] * 2, "undecided"),
    ],
)
def test_seeds_that_agree_decide_although_their_effects_vary(after, margins, verdict):
    by_seed = [Effect(ACCURACY, 0.8, value, margin) for value, margin in zip(after, margins, strict=True)]
    effect = over_seeds(ACCURACY, [0.8] * len(after), after)
    assert effect.verdict == "undecided"
    assert with_agreement(effect, by_seed, 0.02).verdict == verdict


def test_a_negligible_difference_of_single_runs_has_no_direction():
    verdicts = [of_single_runs(ACCURACY, [0.8] * 8, [0.8 + gain] * 8, 0.001).verdict for gain in (0.002, 0.004, 0.006)]
    assert verdicts == ["equal", "undecided", "better"]
