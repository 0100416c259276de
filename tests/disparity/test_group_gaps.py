"""Selected and counted gaps hold their error rate, and tiny groups hide nothing. `-s` prints the simulated rates."""

import itertools

import numpy as np
import pandas as pd
import pytest
from scipy.stats import binom, binomtest

import fedlab_widgets as fl
from fedlab_widgets.disparity.explanation import explain
from fedlab_widgets.disparity.group_gaps import Rate, exact_limits, gap, ranked_gaps, simultaneous_gap, too_small
from fedlab_widgets.disparity.pid import Disparity
from fedlab_widgets.disparity.predictions import Predictions
from fedlab_widgets.disparity.reading import headline, read
from fedlab_widgets.disparity.roc_hull import one_against_rest
from fedlab_widgets.disparity.roc_hull_figure import headline as hull_headline
from fedlab_widgets.runs.report.gaps import gap_columns
from fedlab_widgets.runs.report.remedy_effect import _clients, _groups

SIZES = {"equal": lambda groups: [200] * groups,
         "unequal": lambda groups: np.geomspace(2000, 20, groups).astype(int),
         "tiny": lambda groups: [1000, *(1 + g % 5 for g in range(groups - 1))]}
LARGE = [(300, 1000), (600, 1000)]


class GapsOnly(Predictions):
    """Skips the decomposition, which takes most of a report's time."""

    decomposition, global_disparity = Disparity(0, 0, 0, 0, 0, 0), 0.0


def report(counts, **more):
    return read(GapsOnly(counts, [f"g{g}" for g in range(counts.shape[1])], "ny", 1, **more), draws=0)


def table(*clients):
    """Counts from each client's (selected, size) by group. The labels equal the predictions."""
    return np.array([[[[n - k, 0], [0, k]] for k, n in groups] for groups in clients])


def drawn(rng, sizes, rates):
    return ranked_gaps([Rate(str(g), int(n), int(k))
                        for g, (n, k) in enumerate(zip(sizes, rng.binomial(sizes, rates), strict=True))])


def allowed(repeats):
    """The share of false alarms that a true rate of 5% exceeds once in a hundred simulations."""
    return binom.ppf(0.99, repeats, 0.05) / repeats


@pytest.mark.slow
@pytest.mark.parametrize(("groups", "repeats"), [
    (2, 50), (5, 50), *(pytest.param(groups, 1000, marks=pytest.mark.release) for groups in (2, 3, 5, 10, 50))])
def test_false_alarms_among_groups(groups, repeats):
    rng = np.random.default_rng(groups)
    repeats = {2: 10 * repeats, 50: repeats // 4}.get(groups, 2 * repeats)
    found = {(kind, rate): sum(drawn(rng, sizes(groups), rate)[0].clear for _ in range(repeats)) / repeats
             for kind, sizes in SIZES.items() for rate in (0.5, 0.1, 0.01)}
    print(f"\n{groups} groups: {found}")
    assert max(found.values()) <= allowed(repeats)


@pytest.mark.slow
@pytest.mark.parametrize(("groups", "clients", "size", "rate", "repeats"), [
    (2, 20, 100, 0.5, 100), (5, 1, 200, 0.3, 100),
    *(pytest.param(*case, 1000, marks=pytest.mark.release) for case in (
        (2, 1, 200, 0.3), (2, 20, 100, 0.5), (2, 100, 20, 0.05), (5, 1, 200, 0.3), (3, 5, 400, 0.5),
        (10, 20, 30, 0.1)))])
def test_false_alarms_of_each_verdict_of_a_report(groups, clients, size, rate, repeats):
    rng, alarms = np.random.default_rng(clients), []
    cells = np.outer([0.6, 0.4], [1 - rate, rate]).ravel()
    for _ in range(repeats):
        counts = rng.multinomial(rng.integers(1, 2 * size, (clients, groups)), cells).reshape(clients, groups, 2, 2)
        r, odds = report(counts), gap_columns(counts, [*map(str, range(groups))], 1, "odds")
        alarms.append({"headline": r.gap.clear, "labels": r.data_gap.clear, "stands out": bool(r.standing_out),
                       "any client": any(c.gap.clear for c in r.clients if c.gap), "errors": r.verdict != headline(r),
                       "odds": not odds.get("apart_lo", 0) <= 0 <= odds.get("apart_hi", 0)})
    found = pd.DataFrame(alarms).mean()
    print(f"\n{groups} groups, {clients} clients: {found.to_dict()}")
    assert found.max() <= allowed(repeats)


@pytest.mark.parametrize(("groups", "clients", "draws", "repeats"), [
    pytest.param(2, 2, 200, 30, marks=pytest.mark.slow),
    *(pytest.param(*case, marks=pytest.mark.release)
      for case in ((2, 2, 200, 600), (2, 10, 200, 400), (3, 3, 20, 60)))])
def test_false_alarms_of_the_decomposition(groups, clients, draws, repeats):
    """Fair predictions at clients whose group mixes differ. Large tables of three or more groups get 20 draws."""
    rng, alarms = np.random.default_rng(0), []
    for _ in range(repeats):
        sizes = rng.multinomial(200, rng.dirichlet([2] * groups, clients))
        r = read(Predictions(table(*np.stack([rng.binomial(sizes, 0.3), sizes], 2)), "abc"[:groups], "ny", 1), draws)
        alarms.append({atom.name: atom.above for atom in r.atoms} | {"advice": explain(r).scope and not r.gap.clear})
    found = pd.DataFrame(alarms).astype(bool).mean()
    print(f"\n{groups} groups, {clients} clients, {draws} draws: {found.to_dict()}")
    assert found.max() <= allowed(repeats)


@pytest.mark.release
def test_false_alarms_among_the_panels_of_the_hull():
    rng, alarms = np.random.default_rng(0), 0
    for _ in range(60):
        counts = rng.multinomial(200, [0.7, 0.3], 8)[..., None]
        said = [hull_headline(hull, counts, panels=8) for hull in one_against_rest(counts).values()]
        alarms += any("bits (null" in line for line in said)
    assert alarms / 60 <= allowed(60)


@pytest.mark.parametrize("repeats", [pytest.param(100, marks=pytest.mark.slow),
                                     pytest.param(1000, marks=pytest.mark.release)])
def test_tiny_groups_take_almost_no_power(repeats):
    """A true gap of 6.3 points between two groups of 1,000, which a single test finds four times in five."""
    power = {}
    for tiny in ((), (1,), (5,), (19,), (1, 2, 3, 5, 8, 10, 15, 19)):
        large, small, found = np.random.default_rng(0), np.random.default_rng(1), 0
        for _ in range(4 * repeats):
            rates = [Rate(name, 1000, large.binomial(1000, p)) for name, p in (("a", 0.45), ("b", 0.513))]
            first = ranked_gaps([*rates, *(Rate(str(n), n, small.binomial(n, 0.48)) for n in tiny)])[0]
            found += first.clear and (first.first.group, first.second.group) == ("b", "a")
        power[tiny] = found / (4 * repeats)
    print(f"\npower: {power}")
    assert power[()] > 0.75 and min(power.values()) > power[()] - 0.05


@pytest.mark.slow
def test_intervals_cover_all_true_gaps_at_once():
    rng, sizes, rates = np.random.default_rng(0), [2000, 300, 40, 5, 1], [0.3, 0.02, 0.9, 0.05, 0.02]
    missed = sum(any(not g.low <= 100 * (rates[int(g.first.group)] - rates[int(g.second.group)]) <= g.high
                     for g in drawn(rng, sizes, rates)) for _ in range(1000))
    assert missed <= 50


@pytest.mark.parametrize("tiny", [[(1, 1)], [(0, 1)], [(0, 2), (3, 3)], [(4, 4)], [(1, 1), (0, 1)] * 4, [(9, 19)]])
def test_a_tiny_group_is_named_and_hides_nothing(tiny):
    counts = table([*LARGE, *tiny])
    r, names = report(counts), [f"g{g + 2}" for g in range(len(tiny))]
    assert (r.gap.first.group, r.gap.second.group, r.gap.clear) == ("g1", "g0", True) and r.gap.low > 25
    assert too_small(r.pairs) == names and all(name in " ".join(r.message) for name in names[:5])
    assert gap_columns(counts, r.groups, 1)["apart_lo"] == r.gap.low / 100


def test_a_small_group_with_a_clearer_gap_leads_and_the_other_gap_is_stated():
    r = report(table([(800, 1000), (900, 1000), (0, 12)]))
    assert (r.gap.first.group, r.gap.second.group) == ("g1", "g2") and not too_small(r.pairs)
    assert "g1 − g0 (+10.0)" in " ".join(r.message)


def test_a_tiny_group_hides_no_opposite_gaps_of_clients():
    r = report(table([(10, 50), (40, 50), (4, 4)], [(40, 50), (10, 50), (4, 4)]))
    assert r.gap.points == 0 and [c.gap.points for c in r.standing_out] == pytest.approx([-60, 60])


def test_a_tiny_subset_hides_no_gap_in_error_rates():
    counts = np.array([[[[900, 100], [1, 0]], [[700, 300], [0, 1]]]])   # one actual positive in each group
    odds = report(counts, criterion="odds")
    assert (odds.among, odds.gap.points, odds.gap.clear) == ("actual negatives", pytest.approx(20), True)
    plotted = gap_columns(counts, odds.groups, 1, "odds")
    assert plotted["apart"] == 1 and plotted["apart_lo"] < 0
    r = report(np.array([[[[400, 100], [100, 400]], [[250, 250], [250, 250]], [[1, 0], [1, 0]]]]))
    assert [e.gap.points for e in r.errors] == pytest.approx([30, 30]) and r.verdict != headline(r)


def test_ten_groups_of_an_audit_that_differ_by_chance():
    selected = [89, 94, 96, 98, 99, 101, 102, 104, 106, 111]
    rows = pd.DataFrame([(int(i < k), g, 0) for g, k in enumerate(selected) for i in range(200)], columns=[*"pgc"])
    found = read(fl.audit(rows, prediction="p", group="g", client="c"), draws=0).gap
    high, low = (binomtest(k, 200).proportion_ci(1 - 0.05 / 45) for k in (111, 89))
    assert found.low == pytest.approx(11 - 100 * np.hypot(0.555 - high.low, low.high - 0.445)) and not found.clear


def test_two_groups_keep_newcombes_interval_unless_sparse_counts_mislead_it():
    for first, second in itertools.permutations([Rate("a", 70, 56), Rate("b", 80, 48), Rate("c", 10, 0)], 2):
        assert simultaneous_gap(first, second) == gap(first, second)
    one, others = Rate("a", 1, 1), Rate("b", 1000, 150)
    assert gap(one, others).clear and not simultaneous_gap(one, others).clear


@pytest.mark.parametrize(("n", "k"), [(1, 0), (1, 1), (12, 3), (1000, 999)])
def test_exact_limits_are_scipys(n, k):
    assert exact_limits(n, k, 10) == pytest.approx(tuple(binomtest(k, n).proportion_ci(0.995)))


@pytest.mark.slow
def test_a_mitigations_intervals_cover_the_largest_gap_and_the_worst_client():
    rng, sizes, rates, missed = np.random.default_rng(0), [500, 500, 30, 2], [0.9, 0.8, 0.8, 0.6], np.zeros(2)
    for _ in range(300):
        counts = np.array([[[[0, 0], [n - k, k]] for n, k in zip(sizes, rng.binomial(sizes, rates), strict=True)]])
        largest, worst = _groups(counts, "abcd", 1).across, _clients(counts.swapaxes(0, 1)).up
        missed += not largest.low <= 30 <= largest.high, not worst.low <= 60 <= worst.high
    assert missed.max() <= 15
