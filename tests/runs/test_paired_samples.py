"""Runs keep each held-out sample's result, and the paired error is that of a bootstrap over the samples."""

import json
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn import metrics

import fedlab_widgets as fl
from fedlab_widgets.core.events import Stopped
from fedlab_widgets.runs.comparison.contrast import Contrast
from fedlab_widgets.runs.comparison.pair import Pair
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.report.run_metrics import describe
from tests.runs.test_save_page import everything

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

rng = np.random.default_rng(0)
TABLE = pd.DataFrame(rng.normal(size=(4000, 3)), columns=["a", "b", "c"]).assign(sex=rng.choice(["f", "m"], 4000))
RISK = TABLE.a + TABLE.b + (TABLE.sex == "m") + rng.logistic(size=4000)


def setting(outcome, **options):
    task = fl.from_frame(TABLE.assign(outcome=outcome), "outcome", sensitive="sex", **options)
    return fl.Experiment(task=task, partition=fl.IID(clients=4), local=fl.SGD(lr=0.1, steps=5), rounds=6)


def trained(e, folder, **changes):
    return fl.run(e.changed(**changes), folder / str(len([*folder.iterdir()])), progress=False, workers=1)


def selection_rate(s, at, among):
    return [(s.predictions[at] == 1)[(s.groups[at] == group) & among].mean() for group in "fm"]


def by_client(s, at):
    return [(s.targets[at] == s.predictions[at])[s.clients[at] == client].mean() for client in range(4)]


def of_predictions(function, **options):
    return lambda s, at: function(s.targets[at], s.predictions[at], **options)


CLASSIFICATION = {
    "accuracy": ("test", of_predictions(metrics.accuracy_score)),
    "loss": ("test", lambda s, at: -np.log(s.probabilities[at, s.targets[at].astype(int)]).mean()),
    "auc": ("test", lambda s, at: metrics.roc_auc_score(s.targets[at], s.probabilities[at, 1])),
    "f1": ("test", of_predictions(metrics.f1_score)),
    "precision_macro": ("test", of_predictions(metrics.precision_score, average="macro")),
    "mean_client": ("validation", lambda s, at: np.mean(by_client(s, at))),
    "parity_gap": ("validation", lambda s, at: np.ptp(selection_rate(s, at, True))),
}
REGRESSION = {
    "rmse": ("test", of_predictions(metrics.root_mean_squared_error)),
    "mae": ("test", of_predictions(metrics.mean_absolute_error)),
    "r2": ("test", of_predictions(metrics.r2_score)),
}


@pytest.mark.slow
@pytest.mark.parametrize("is_regression", [False, True])
def test_the_paired_error_is_that_of_a_bootstrap(tmp_path, is_regression):
    e = setting(10 * RISK) if is_regression else setting(RISK > 1, metrics=["accuracy", "auc", "f1", "precision_macro"])
    runs = trained(e, tmp_path), trained(e, tmp_path, **{"local.batch": 2})
    pair, draws = Pair(*map(Record.of, runs)), np.random.default_rng(1)
    for name, (on, score) in (REGRESSION if is_regression else CLASSIFICATION).items():
        before, after = (run.predict(on=on) for run in runs)
        resamples = draws.integers(len(before.targets), size=(300, len(before.targets)))
        expected = np.std([score(after, at) - score(before, at) for at in resamples])
        assert pair.influences(name)
        assert pair.error(describe(name)) == pytest.approx(expected, rel=0.2), name  # four standard errors


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    e, folder = setting(RISK > 1), tmp_path_factory.mktemp("runs")
    return trained(e, folder), trained(e, folder, method=fl.FedProx(mu=0.1))


@pytest.mark.parametrize("samples", [None, {"round": 6, "test": {"loss": "damaged"}}, {"round": "6"}, {"round": 5}])
def test_a_run_without_usable_results_gets_a_wider_interval(runs, samples):
    before, after = map(Record.of, runs)
    events = [replace(event, samples=samples) if isinstance(event, Stopped) else event for event in after.events]
    paired, fallback = (Contrast([before], [each]).at() for each in (after, Record(after.experiment, events)))
    assert fallback.effects["accuracy"].margin > 3 * paired.effects["accuracy"].margin


def test_the_printed_rows_are_the_leading_ones_the_costs_and_the_clear_changes(runs):
    found = fl.difference(*runs)
    printed = [label for label in found.table(formatted=True).Metric if label in str(found)]
    assert printed == ["Test accuracy (%)", "Upload (MB)", "Download (MB)"]
    assert {"loss", "worst_client", "parity_gap"} < set(found.table().index)


@pytest.mark.slow
def test_the_results_enter_no_export_and_are_not_kept_under_secret_noise(runs, tmp_path):
    run = runs[0]
    packed = run.events[-1].samples["test"]["loss"][:40]
    run.save_model(tmp_path / "model")
    exported = b"".join(file.read_bytes() for file in (tmp_path / "model").rglob("*") if file.is_file())
    assert packed in (run.path / "events.jsonl").read_text()
    assert packed not in everything(run.save_page(tmp_path / "page.html")) and packed.encode() not in exported
    assert len(json.dumps(run.events[-1].samples)) < 6 * (800 + 640)
    secret = trained(run.experiment, tmp_path, local=fl.SGD().private(secret_noise=True), rounds=1)
    assert secret.events[-1].samples is None


@pytest.mark.slow
def test_early_stopping_keeps_the_results_of_the_selected_model(tmp_path):
    run = trained(setting(RISK > 1), tmp_path, rounds=50, **{"evaluate.patience": 2})
    record = Record.of(run)
    assert record.round_of_samples == run.selected_round < len(run.rows)
    assert record.samples["test"]["loss"].mean() == pytest.approx(run.reported["loss"], rel=1e-3)


@pytest.mark.slow
def test_slower_convergence_to_the_same_accuracy_is_noticed(tmp_path):
    e = fl.Experiment(task=fl.HeartDisease(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=40)
    fast, slow = (trained(e, tmp_path, local=fl.SGD(lr=rate, steps=1)) for rate in (1.0, 0.1))
    found = fl.difference(fast, slow)
    effect = found.effects["rounds_to_target"]
    target = min(run.reported["accuracy"] for run in (fast, slow))
    assert [effect.before, effect.after] == [(run.history.accuracy >= target).idxmax() + 1 for run in (fast, slow)]
    assert (effect.verdict, fl.difference(slow, fast).verdicts["rounds_to_target"]) == ("worse", "better")
    assert "rounds_to_target" not in fl.difference(fast, fast).effects


@pytest.mark.slow
def test_a_changed_kind_of_disparity_and_a_working_backdoor_are_findings(tmp_path):
    e = fl.Experiment(net=fl.Logistic(), partition=fl.IID(clients=10), rounds=3)
    mixed, apart = trained(e, tmp_path), trained(e, tmp_path, partition=fl.ByGroup(clients=10, skew=1.0))
    (finding,) = fl.difference(mixed, apart).findings
    assert finding.index("unique") < finding.index("redundant")
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=15)
    plain, attacked = trained(e, tmp_path), trained(e, tmp_path, attack=fl.Backdoor(malicious=(0, 1, 2)))
    assert attacked.reported["attack_success"] > 0.5
    assert [len(fl.difference(*pair).findings) for pair in ((plain, attacked), (attacked, plain))] == [1, 0]


@pytest.mark.slow
@pytest.mark.parametrize("threshold", [2.5, 3.5])
def test_a_model_that_ranks_well_is_not_likened_to_a_constant_at_any_prevalence(tmp_path, threshold):
    good = trained(setting(threshold < RISK), tmp_path, rounds=15)
    useless = trained(setting(np.random.default_rng(2).permutation(threshold < RISK)), tmp_path, rounds=15)
    assert ["better than a constant" in fl.difference(run, run).constant[0] for run in (good, useless)] == [False, True]


@pytest.mark.slow
def test_what_a_model_of_a_rare_outcome_predicts_decides_about_its_gaps_and_a_backdoor(tmp_path):
    e = setting(RISK > 3).changed(net=fl.Logistic(), rounds=10)
    good = trained(e, tmp_path, **{"local.lr": 0.5})
    erratic = trained(e, tmp_path, **{"local.lr": 30, "local.steps": 50})
    timid = trained(e, tmp_path, **{"local.lr": 0.07, "local.weight_decay": 1})
    assert erratic.reported["loss"] > 0.4 and timid.predict(on="test").predictions.mean() < 0.005
    assert ["parity_gap" in fl.difference(good, run).withheld for run in (erratic, timid)] == [False, True]

    for liars in (0, 0.25):
        attacked = trained(timid.experiment, tmp_path, attack=fl.Backdoor(malicious=liars, target=0))
        assert attacked.reported["attack_success"] > 0.4 and not fl.difference(timid, attacked).findings


@pytest.mark.slow
def test_balanced_accuracy_is_compared_if_only_one_run_has_class_weights(tmp_path):
    weighted = setting(RISK > 3, loss=torch.nn.CrossEntropyLoss(weight=torch.tensor([1.0, 8.0])))
    runs = trained(setting(RISK > 3), tmp_path), trained(weighted, tmp_path)
    expected = [metrics.balanced_accuracy_score(s.targets, s.predictions) for s in (r.predict(on="test") for r in runs)]
    effect = fl.difference(*runs).effects["test_balanced_accuracy"]
    assert [effect.before, effect.after] == pytest.approx(expected) and effect.verdict == "better"
