"""The automatic interval between evaluations, and the single prediction of the final model."""

import json
import shutil
from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.sample_results import unpack_columns
from fedlab_widgets.engine.build_world import world_on
from fedlab_widgets.engine.metrics import held_out, interval
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import begin, prepare

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

X = torch.randn(700, 4, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0).long()
GROUP = np.where(X[:, 1] > 0, "a", "b")


def standard(x=X, **changes):
    """A round trains on 40 samples, and an evaluation predicts 300."""
    task = fl.from_arrays(x[:500], Y[:500], test=(x[500:], Y[500:]))
    e = fl.Experiment(task=task, partition=fl.IID(clients=10), clients_per_round=1, rounds=10)
    return e.changed(local=fl.SGD(lr=0.1, epochs=1, batch=10)).changed(**changes)


def planned(e):
    return prepare(e, world_on(e, "cpu"))


def evaluated(run):
    return [row["round"] for row in run.rows if row.get("accuracy") is not None]


@pytest.fixture
def costly(monkeypatch):
    monkeypatch.setattr(interval, "CHEAP", 1)
    monkeypatch.setattr(interval, "FREE", 1)


def test_the_interval_follows_the_multiplications_of_the_model():
    def net(width):
        layers = nn.Conv2d(1, width, 3), nn.Conv2d(width, width, 3), nn.AdaptiveAvgPool2d(1)
        return nn.Sequential(*layers, nn.Flatten(), nn.Linear(width, 2))

    small, large = (planned(standard(torch.ones(700, 1, 22, 22), net=net(width))) for width in (4, 64))
    assert interval.multiplications(small.world) == 20**2 * 40 + 18**2 * 148 + 10
    assert (small.evaluation_interval, large.evaluation_interval) == (1, 4)  # 3.7e9 multiplications


@pytest.mark.parametrize(
    ("changes", "rounds"),
    [
        ({}, [1, 8, 10]),
        ({"seed": 1, "precision": "float64"}, [1, 8, 10]),
        ({"net": [fl.MLP(), fl.Logistic()]}, [1, 8, 10]),
        ({"local.epochs": 2}, [1, 4, 8, 10]),
        ({"evaluate.start": 3}, [3, 8, 10]),
        ({"evaluate.every": 3}, [3, 6, 9, 10]),
        ({"evaluate.every": 1}, None),
        ({"clients_per_round": 10}, None),
        ({"evaluate.patience": 2}, None),
        ({"evaluate.target": 0.99}, None),
        ({"evaluate.readings": (fl.Decomposition(epsilon=1),)}, None),
        ({"partition": fl.ClassIncremental(tasks=2, every=5)}, None),
    ],
    ids=str,
)
def test_which_rounds_of_a_costly_model_are_evaluated(costly, changes, rounds):
    plan = planned(standard(**changes))
    for each in (plan, *plan.architectures):
        assert [*filter(each.read_after, range(1, 11))] == (rounds or [*range(1, 11)])


def test_specs_tell_an_automatic_interval_from_a_typed_one():
    automatic, typed = fl.Experiment(), fl.Experiment(evaluate=fl.Evaluation(every=1))
    assert automatic != typed == automatic.changed(**{"evaluate.every": 1})
    assert typed.changed(**{"evaluate.every": "auto"}) == automatic
    for e in (automatic, typed):
        assert fl.Experiment.from_json(e.to_json()) == e
        assert ("every=1" in e.to_python()) is (e is typed)
    for spec in ({"schema": 1}, {"schema": 1, "evaluate": {"clients": 100}}):
        assert fl.Experiment.from_json(json.dumps(spec)) == typed


def test_a_run_reports_its_interval_and_keeps_it_when_it_continues(costly, tmp_path):
    run = fl.run(standard(), tmp_path / "run", progress=False)
    assert evaluated(run) == [1, 8, 10]
    assert "every 8 rounds" in run.methods_text() and "evaluate.every = 8" in run._repr_html_()
    branch = run.branch(round=5, out=tmp_path / "branch", progress=False, local__epochs=2)
    assert evaluated(branch) == [1, 8, 10] and branch._automatic_interval == 4
    assert evaluated(run.resume(rounds=17, progress=False)) == [1, 8, 10, 16, 17]


def test_a_stopped_run_reports_the_model_that_it_has(costly, tmp_path):
    run = fl.run(standard(), tmp_path / "run", progress=False, on_round=lambda result: result.round == 5)
    held_out = run.predict()
    assert run.reported["round"] == 5
    assert run.reported["accuracy"] == pytest.approx((held_out.predictions == held_out.targets).mean())
    assert evaluated(run.resume(progress=False, stop=lambda: True)) == [1, 5]
    resumed = fl.open_run(run.path).resume(progress=False)
    whole = fl.run(standard(), tmp_path / "whole", progress=False)
    assert evaluated(resumed) == [1, 5, 8, 10] and torch.equal(resumed.tensor("model"), whole.tensor("model"))


@pytest.mark.slow
def test_a_sweep_reuses_runs_with_more_evaluations_but_not_with_fewer(costly, tmp_path, refused):
    def swept(name, every):
        e = standard(**{"evaluate.every": every})
        return fl.sweep(e, {"local.lr": [0.1]}, seeds=1, out=tmp_path / name, progress=False)

    def stored(name):
        return fl.open_run(next((tmp_path / name).rglob("spec.json")).parent)

    swept("typed", 1)
    e, folder = stored("typed").experiment, stored("typed").path
    shutil.rmtree(folder)
    results = []
    assert len(fl.run(e, folder, progress=False, on_round=results.append, stop=lambda: len(results) > 1).rows) == 2
    swept("typed", "auto")
    assert evaluated(stored("typed")) == [*range(1, 11)]
    swept("automatic", "auto")
    refused(lambda: swept("automatic", 1), "evaluate.every")


@pytest.mark.slow
def test_runs_with_other_intervals_are_compared_in_their_shared_rounds(costly, tmp_path):
    sparse = fl.run(standard(rounds=48), tmp_path / "sparse", progress=False)
    dense = fl.run(standard(rounds=48, evaluate__every=1), tmp_path / "dense", progress=False)
    effects = fl.difference(sparse, dense).effects
    assert "rounds_to_target" not in effects and effects["accuracy"].margin == 0
    vars(sparse)["replicates"] = [dense]
    assert fl.compare([sparse]).data["round"].tolist() == [1, 8, 16, 24, 32, 40, 48]


@pytest.mark.parametrize(
    ("targets", "options", "changes"),
    [
        (Y, {}, {}),
        (Y, {"metrics": ["f1"]}, {"method": fl.FedPer()}),
        (X[:, 0], {"metrics": ["loss"]}, {}),  # its batches are sorted by group
    ],
    ids=["counts", "personalised", "regression"],
)
def test_the_last_evaluation_has_each_samples_result(monkeypatch, targets, options, changes):
    task = fl.from_arrays(X, targets, group=GROUP, **options)
    plan = planned(fl.Experiment(task=task, partition=fl.IID(clients=3), rounds=1).changed(**changes))
    state = replace(begin(plan), round=1)
    expected = held_out.sample_results(plan, state, None)
    monkeypatch.delattr(held_out, "held_out_batches")
    found = held_out.sample_results(plan, state, measure(plan, state))
    assert found.keys() == expected.keys() > {"round"}
    for on in found.keys() - {"round"}:
        columns = unpack_columns(found[on])
        assert columns.keys() == expected[on].keys()
        for name, values in unpack_columns(expected[on]).items():
            np.testing.assert_allclose(columns[name], values, rtol=0.003)  # three digits are stored


@pytest.mark.parametrize("evaluate", [fl.Evaluation(every=3), fl.Evaluation(patience=1), fl.Evaluation(target=0.5)])
def test_the_reported_model_is_not_predicted_again(monkeypatch, evaluate):
    monkeypatch.delattr(held_out, "held_out_batches")
    *_, stopped = fl.stream(standard(evaluate=evaluate, rounds=4, net=nn.Sequential(nn.LayerNorm(4), nn.Linear(4, 2))))
    assert len(unpack_columns(stopped.samples["test"])["loss"]) == 200
