"""Differences and ratios between groups equal Fairlearn's, and every kind of result has them."""

from dataclasses import replace

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.disparity.gap_metrics import OVERALL, gap_named, selection_rates
from fedlab_widgets.runs.comparison.pair import Pair
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.comparison.sampling_error import sampling_error
from fedlab_widgets.runs.report.gap_curves import parity_gaps
from fedlab_widgets.runs.report.run_metrics import describe
from fedlab_widgets.runs.store.continuation import why_outdated

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

FIVE = {"a": 200, "18 - 25": 1500, "main": 3000, "d": 240, "tiny": 60}
FAIRLEARN = {"parity": "demographic_parity", "opportunity": "equal_opportunity", "odds": "equalized_odds"}
PAIR = "parity_gap(18 - 25 - main)"


def setting(sizes=FIVE):
    rng = np.random.default_rng(0)
    group = rng.permutation(np.repeat([*sizes], [*sizes.values()]))
    score = rng.normal(size=len(group)) + (group == "main")
    frame = pd.DataFrame({"score": score, "group": group, "y": score + rng.normal(size=len(group)) > 0.3})
    return fl.Experiment(
        task=fl.from_frame(frame, "y", sensitive="group"),
        partition=fl.IID(clients=2),
        net=fl.Logistic(),
        local=fl.SGD(lr=0.5, steps=10),
        rounds=2,
        evaluate=fl.Evaluation(readings=(fl.Accuracy(), fl.Gaps()), record_updates=False),
    )


@pytest.fixture(scope="module")
def sweep(tmp_path_factory):
    axes = {"fairness": {"none": [], "thresholds": fl.FairThresholds()}}
    return fl.sweep(setting(), axes, 1, tmp_path_factory.mktemp("gaps") / "sweep", workers=1)


@pytest.fixture(scope="module")
def plain(sweep):
    return sweep.runs("none")[0]


@pytest.mark.parametrize("on", ["validation", "test"])
@pytest.mark.parametrize("groups", [2, 5])
def test_gaps_and_ratios_equal_fairlearns(plain, groups, on, tmp_path):
    oracle = pytest.importorskip("fairlearn.metrics")
    run = plain if groups == 5 else fl.run(setting({"a": 200, "main": 400}), tmp_path / "run", progress=False)
    samples, prefix = run.predict(on=on), "test_" * (on == "test")
    y, predicted, group = map(np.asarray, (samples.targets, samples.predictions, samples.groups))
    y, predicted, of_pair = y.astype(int), predicted.astype(int), np.isin(group, ["a", "main"])
    expected = {}
    for ours, theirs in FAIRLEARN.items():
        for kind, their_kind, pair in ("gap", "difference", "(a - main)"), ("ratio", "ratio", "(a / main)"):
            metric = getattr(oracle, f"{theirs}_{their_kind}")
            expected[f"{ours}_{kind}"] = metric(y, predicted, sensitive_features=group)
            if ours == "odds":
                expected[f"odds_{kind}{pair}"] = metric(
                    y[of_pair], predicted[of_pair], sensitive_features=group[of_pair]
                )
    for ours, rate in ("parity", oracle.selection_rate), ("opportunity", oracle.true_positive_rate):
        own, reference = (rate(y[group == name], predicted[group == name]) for name in ("a", "main"))
        expected |= {f"{ours}_gap(a - main)": own - reference, f"{ours}_ratio(a / main)": own / reference}
    assert {name: run.reported[prefix + name] for name in expected} == pytest.approx(expected)


def test_what_rests_on_no_sample_is_undefined():
    counts = np.array([[[5, 0], [2, 2]], [[4, 0], [3, 1]], [[0, 0], [0, 0]], [[3, 0], [0, 0]]])
    rates = selection_rates(counts, 1)
    expected = {
        "opportunity_gap": 0.25,
        "odds_ratio": 0.5,  # no group has a false positive
        "parity_ratio": 0,
        "parity_ratio(a / d)": np.nan,
        "parity_gap(c - a)": np.nan,
        "odds_gap(d - a)": np.nan,
    }
    found = {name: float(gap_named(name, "abcd").values(rates, "abcd")) for name in expected}
    assert found == pytest.approx(expected, nan_ok=True)


def test_a_sweep_and_a_comparison_have_them_and_any_other_pair(sweep, plain):
    for name in (*OVERALL, PAIR, "test_parity_ratio(d / main)"):
        assert sweep.data[name][0] == fl.compare([plain], name).data["mean"].iloc[-1] == plain.reported[name]
    other, rates = "parity_gap(a - d)", plain.groups.selection_rate
    assert sweep.table(other)["mean"][0] == pytest.approx(rates["a"] - rates["d"])
    assert fl.compare([plain], other).data["mean"].iloc[-1] == pytest.approx(rates["a"] - rates["d"])
    with pytest.raises(KeyError, match=r"reference_group.*fl\.compare"):
        plain.reported[other]
    assert len(OVERALL.keys() & set(plain.history)) == 3
    for ask in sweep.table, lambda name: fl.compare([plain], name), lambda name: fl.difference(plain, plain, name):
        with pytest.raises(fl.BadInput, match="nobody"):
            ask("parity_gap(a - nobody)")


def test_closing_the_gap_of_two_large_groups_is_better(sweep, plain):
    fair = sweep.runs("thresholds")[0]
    assert plain.reported[PAIR] < -0.2 and fl.difference(plain, fair).verdicts[PAIR] == "better"
    pair = Pair(Record.of(plain), Record.of(fair))
    for name in f"test_{PAIR}", "parity_gap(main - 18 - 25)", "test_parity_ratio(main / 18 - 25)":
        assert fl.difference(plain, fair, name).verdicts[name] == "better"
        assert fl.difference(fair, plain, name).verdicts[name] == "worse"
        unpaired = np.hypot(*(sampling_error(record, describe(name), 2) for record in (pair.before, pair.after)))
        # Where a gap changes its sign, the errors of the two runs add up.
        assert pair.influences(name) and 0.4 * unpaired < pair.error(describe(name)) < 1.5 * unpaired


def test_the_user_names_another_reference_group(plain, tmp_path):
    run = fl.run(setting().changed(evaluate__reference_group="d"), tmp_path / "run", progress=False)
    assert run.reported["parity_gap(main - d)"] == -plain.reported["parity_gap(d - main)"]
    assert "reference_group" not in plain.experiment.to_json()
    with pytest.raises(fl.BadInput, match="reference_group"):
        fl.run(setting().changed(evaluate__reference_group="D"), tmp_path / "refused")


def test_clients_own_models_have_no_gap_on_the_test_set(tmp_path):
    run = fl.run(setting().changed(method=fl.LocalOnly()), tmp_path / "run", progress=False)
    assert "parity_ratio" in run.reported and "test_parity_gap" not in run.reported


def test_an_earlier_run_has_pairs_but_does_not_continue_stopping_by_a_gap(plain):
    earlier = [replace(each, reference_group="") if isinstance(each, Started) else each for each in plain.events]
    assert parity_gaps(earlier) == parity_gaps(plain.events)
    e = plain.experiment.changed(evaluate__monitor="parity_gap", evaluate__patience=2)
    assert why_outdated(e, earlier) and not why_outdated(e, plain.events)
    assert not why_outdated(plain.experiment, earlier)
