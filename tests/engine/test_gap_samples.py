"""Global gaps use all the held-out samples that they can, and count every group."""

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import from_json
from fedlab_widgets.core.types import Tables
from fedlab_widgets.disparity.gap_sources import GapSource
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics import evaluation
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.samples import gap_samples
from fedlab_widgets.runs.report.gaps import gap_columns
from fedlab_widgets.runs.report.predictions import group_counts, group_sizes
from fedlab_widgets.runs.report.run_metrics import final_values
from fedlab_widgets.runs.report.summaries import disparity_summary

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def people():
    rng = np.random.default_rng(0)
    sex = rng.choice(["f", "m"], 2500)
    score = rng.normal(size=2500) + (sex == "m")
    return pd.DataFrame({"score": score, "sex": sex, "target": score + rng.normal(size=2500) > 0.5})


def setting(frame=None, **options):
    """Of 400 validation samples, the evaluation clients have 100. There are 500 test samples."""
    task = fl.from_frame(people() if frame is None else frame, "target", sensitive="sex", **options)
    e = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=20), local=fl.SGD(epochs=1), rounds=1)
    return e.changed(**{"evaluate.clients": 5})


def evaluated(e):
    plan = prepare(e, world_of(e, torch.device("cpu")))
    return from_json(evaluation.readings(e, evaluation.measure(plan, begin(plan)), 1).to_json())


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes, source, count",
    [
        ({}, GapSource.ALL_CLIENTS, 400),
        ({"evaluate.clients": 20}, GapSource.VALIDATION, 400),
        ({"method": fl.Centralised()}, GapSource.ALL_CLIENTS, 400),
        ({"method": fl.LocalOnly()}, GapSource.EVALUATION_CLIENTS, 100),
        ({"schedule.unseen": 0.5}, GapSource.ALL_CLIENTS, 200),
        ({"partition": fl.Reuse(clients=900, of=fl.IID(clients=20))}, GapSource.ALL_CLIENTS, 400),
        ({"partition.clients": 500}, GapSource.TEST, 500),
        ({"evaluate.validation": 0, "evaluate.clients": 20}, GapSource.TEST, 500),
        ({"evaluate.validation": 0.05}, GapSource.TEST, 500),
        ({"evaluate.validation": 0.05, "evaluate.monitor": "parity_gap"}, GapSource.ALL_CLIENTS, 100),
    ],
    ids=str,
)
def test_the_choice_of_samples(changes, source, count):
    event = evaluated(setting().changed(**changes))
    assert (event.gap_source, group_counts(event).sum()) == (source, count)


@pytest.mark.parametrize(
    "clients, source, count",
    [(1, GapSource.TEST, 500), (10, GapSource.RANDOM_SUBSET, 850)],
)
def test_further_predictions_are_bounded(clients, source, count, monkeypatch):
    monkeypatch.setattr(gap_samples, "LEAST_BUDGET", 1)
    event = evaluated(setting().changed(**{"evaluate.validation": 0.5, "evaluate.clients": clients}))
    assert (event.gap_source, group_counts(event).sum()) == (source, count)


@pytest.mark.slow
@pytest.mark.parametrize("metric", ["accuracy", "auc"])
def test_gaps_do_not_depend_on_the_number_of_evaluation_clients(metric):
    e = setting(metrics=[metric])
    some, everybody = evaluated(e), evaluated(e.changed(**{"evaluate.clients": 20}))
    assert group_counts(some).tolist() == group_counts(everybody).tolist()
    for name in everybody.metrics.keys() & gap_samples.GAP_METRICS:
        assert some.metrics[name] == pytest.approx(everybody.metrics[name])


def test_the_groups_table_is_recorded_when_that_of_the_clients_is_too_large(monkeypatch):
    monkeypatch.setattr(evaluation, "LARGEST_TABLE", 10)
    event = evaluated(setting().changed(**{"evaluate.clients": 20}))
    assert event.counts is None
    assert group_counts(event).sum() == 400


@pytest.mark.slow
@pytest.mark.parametrize("fairness", [[], [fl.FairThresholds(strength=0.5)]], ids=str)
def test_every_report_has_the_gap_of_the_test_set(fairness, tmp_path):
    e = setting().changed(fairness=fairness, **{"evaluate.validation": 0})
    run = fl.run(e, tmp_path / "run", progress=False)
    rates = run.predict(on="test").to_frame().groupby("group").prediction.mean()
    gap = rates["m"] - rates["f"]
    assert run.reported["parity_gap"] == pytest.approx(abs(gap))
    assert [*run.groups.selection_rate] == pytest.approx([*rates])
    assert final_values(run)["parity_gap(m - f)"] == pytest.approx(gap)
    assert f"{100 * abs(gap):.1f}" in disparity_summary(e, run.events).value
    assert f"{100 * abs(gap):.1f} percentage" in run.methods_text()
    assert run.groups.samples.sum() == 500
    assert GapSource.TEST in run.groups.columns.name
    assert "20" in run.clients.columns.name


@pytest.mark.parametrize(
    "selected, sizes, gap",
    [
        ((30, 40, 0), (100, 100, 0), 0.1),
        ((30, 40, 1), (100, 100, 1), 0.7),
        ((93, 93, 2), (100, 100, 3), 0.93 - 2 / 3),
        ((3, 4, 6), (10, 10, 8), 0.45),
    ],
)
def test_every_group_with_samples_counts(selected, sizes, gap):
    counts = torch.tensor([[[[0, 0], [n - k, k]] for k, n in zip(selected, sizes, strict=True)]])
    tables = Tables(torch.arange(1), counts, torch.zeros(1), counts[0], 0.0, (*"abc",), 1)
    found = fl.Gaps().read(tables)
    assert [found["parity_gap"], found["opportunity_gap"]] == pytest.approx([gap] * 2)
    assert gap_columns(counts.numpy(), "abc", 1)["apart"] == pytest.approx(gap)
    assert fl.Accuracy().read(tables)["worst_group"] == min(k / n for k, n in zip(selected, sizes, strict=True) if n)


@pytest.mark.slow
def test_a_tiny_group_can_be_the_worst_group_of_a_regression_and_is_named(tmp_path):
    frame = people().assign(target=lambda frame: 2 * frame.score)
    frame.loc[:30, ["sex", "target"]] = "rare", 50.0
    run = fl.run(setting(frame, metrics=["mae"]), tmp_path / "run", progress=False)
    errors = run.groups.mae
    assert errors.idxmax() == "rare"
    assert run.reported["worst_group"] == errors["rare"]
    assert run.reported["group_gap"] == pytest.approx(errors.max() - errors.min())
    assert [*run.groups.samples] == group_sizes(evaluated(run.experiment))
    summary = disparity_summary(run.experiment, run.events)
    assert "rare" in summary.text
    assert "rare" in summary.note
