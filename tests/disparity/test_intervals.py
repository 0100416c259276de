"""Confidence intervals of the parts: their coverage in simulated federations whose true parts are known."""

import math

import numpy as np
import pytest

from fedlab_widgets.disparity.pid import Strata, decompose

PARTS = ("unique", "redundant", "masked")


def federation(clients, mixes, rates):
    """Probabilities [group, prediction, client]. The clients cycle through the group mixes and selection rates."""
    mix, rate = (np.array([each[i % len(each)] for i in range(clients)]).T for each in (mixes, rates))
    return np.stack([mix * (1 - rate), mix * rate], 1) / clients


SKEWED, ALIKE, GAP = [(0.8, 0.2), (0.05, 0.95)], [(0.33, 0.67)], [(0.1, 0.27)]
CASES = {   # the tables of one criterion, and the samples in each
    "as the default run": ([federation(10, SKEWED, GAP)], 6500),
    "IID": ([federation(10, ALIKE, GAP)], 6500),
    "opposite gaps": ([federation(10, ALIKE, [(0.05, 0.5), (0.4, 0.1)])], 6500),
    "Simpson": ([federation(2, [(0.9, 0.1), (0.1, 0.9)], [(0.2, 0.2), (0.8, 0.8)])], 500),
    "fair": ([federation(10, SKEWED, [(0.2, 0.2)])], 6500),
    "2 points, IID": ([federation(10, ALIKE, [(0.19, 0.21)])], 6500),
    "2 points, skewed": ([federation(10, SKEWED, [(0.19, 0.21)])], 6500),
    "4 points, opposite": ([federation(2, ALIKE, [(0.2, 0.24), (0.24, 0.2)])], 2000),
    "four small hospitals": ([federation(4, [(0.3, 0.7), (0.3, 0.7), (0.08, 0.92), (0.03, 0.97)],
                                         [(0.75, 0.45), (0.85, 0.55), (0.2, 0.1), (0.4, 0.25)])], 116),
    "equalised odds": ([federation(10, SKEWED, [(0.5, 0.6)]), federation(10, SKEWED, [(0.02, 0.09)])], 3000),
    "100 clients, IID": ([federation(100, ALIKE, GAP)], 6500),
    "100 clients, skewed": ([federation(100, SKEWED, GAP)], 6500),
    "100 clients, 6 per cell": ([federation(100, SKEWED, GAP)], 2200),
    "three groups": ([federation(3, [(0.6, 0.2, 0.2), (0.2, 0.6, 0.2), (0.3, 0.3, 0.4)], [(0.1, 0.2, 0.3)])], 3000)}


def coverage(case, repeats):
    """The share of samples whose interval holds the true value, and the mean width, for each part."""
    (tables, n), rng = CASES[case], np.random.default_rng(1)
    truth = np.mean([[getattr(decompose(p), name) for name in PARTS] for p in tables], 0)
    samples = (Strata(rng.multinomial(n, p.ravel()).reshape(p.shape) for p in tables) for _ in range(repeats))
    ends = np.array([[found[name] for name in PARTS] for found in (decompose(s).interval for s in samples)])
    return truth, ((ends[..., 0] - 1e-7 <= truth) & (truth <= ends[..., 1] + 1e-7)).mean(0), np.ptp(ends, 2).mean(0)


@pytest.mark.release
@pytest.mark.parametrize("case", CASES)
def test_coverage(case):
    truth, covered, width = coverage(case, {"three groups": 20}.get(case, 100 if case.startswith("100") else 400))
    print(f"\n{case}: true {truth.round(4)}, coverage {covered.round(3)}, width {width.round(4)}")
    assert covered.min() >= 0.9


@pytest.mark.slow
def test_intervals_cover_and_are_narrow_enough_to_compare_runs():
    _, covered, width = coverage("as the default run", 30)
    assert covered.min() >= 0.85 and width.max() < 0.02


def test_a_part_within_its_null_range_may_be_zero_and_every_interval_holds_its_estimate():
    p = federation(10, ALIKE, GAP)
    found = decompose(np.random.default_rng(0).multinomial(6500, p.ravel()).reshape(p.shape))
    assert found.masked < found.band["masked"][1] and found.interval["masked"][0] == 0 < found.interval["unique"][0]
    assert all(low <= getattr(found, name) <= high for name, (low, high) in found.interval.items())


def test_there_is_no_interval_for_tiny_clients_or_probabilities():
    p = federation(50, SKEWED, GAP)
    tiny = decompose(np.random.default_rng(0).multinomial(400, p.ravel()).reshape(p.shape))
    assert all(math.isnan(end) for ends in tiny.interval.values() for end in ends) and decompose(p).interval is None
