"""Clients that never train are part of the setting, and adapt on equal terms."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.studies.tune import _trial

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
X, CLIENT = torch.randn(500, 4, generator=torch.Generator().manual_seed(0)), torch.arange(400) // 40
Y = (X[:, 0] > 0).long()
UNSEEN = sorted({*range(10)} - {*fl.Synchronous(unseen=0.3).participation(10).eligible})
COLUMNS = ["unseen_zero_shot", "unseen_client"]


def setting(x=X, y=Y, **changes):
    task = fl.from_arrays(x[:400], y[:400], client=CLIENT, group=CLIENT % 2, test=(X[400:], y[400:], Y[400:]))
    return fl.Experiment(task=task, net=fl.MLP(hidden=(5,)), schedule=fl.Synchronous(unseen=0.3), rounds=2,
                         local=fl.SGD(epochs=1), evaluate=fl.Evaluation(readings=(fl.Accuracy(),))).changed(**changes)


def altered():
    """The inputs, with those of the unseen clients negated."""
    return torch.where(torch.isin(torch.arange(500) // 40, torch.tensor(UNSEEN))[:, None], -X, X)


def last(e):
    plan = toy.plan_of(e)
    return readings(e, measure(plan, toy.run(plan, e.rounds)[0]), 0).metrics


@pytest.mark.parametrize("method", [
    "fedavg", "ditto", "gossip", "fedbuff", "fedfix", "modest",
    fl.Algorithm(schedule=fl.Election(size=4)), fl.Algorithm(schedule=fl.AdaptiveSampling(size=4))])
def test_their_data_affect_their_own_metrics_alone(method):
    one, other = (last(setting(x).changed(method=method)) for x in (X, altered()))
    changed = {name for name in one if one[name] != other[name]}
    assert changed and changed <= {*COLUMNS, "unseen_personalised"}
    assert all(0 <= one[name] <= 1 for name in COLUMNS)


def test_adaptation_is_plain_sgd_whatever_the_method():
    e = setting(y=X[:, 0], net=lambda: nn.Sequential(nn.Linear(4, 3), nn.BatchNorm1d(3), nn.Linear(3, 1)),
                **{"evaluate.adapt_steps": 3, "evaluate.adapt_shots": 8, "evaluate.adapt_lr": 0.02})
    plan = toy.plan_of(e)
    state, world, expected = toy.run(plan, 1)[0], plan.world, []
    for client in UNSEEN:
        x, y = world.shards.batch(world.shards.offsets[client] + torch.arange(40))
        model = world.module(state.model.clone())
        data = replace(world.data, test_x=x[32:], test_y=y[32:], test_group=torch.zeros(8, dtype=torch.int64))
        metric = replace(plan, world=replace(world, data=data)).test_metric
        before, optimiser = metric(model), torch.optim.SGD(model.parameters(), 0.02)
        for _ in range(3):
            optimiser.zero_grad()
            nn.functional.mse_loss(model.train()(x[:8]).flatten(), y[:8].flatten()).backward()
            optimiser.step()
        expected.append((before, metric(model)))
    for method in ("fedavg", "fedper", "fine-tuning", "per-fedavg", "fedbuff", fl.Algorithm(personalise=fl.FewShot())):
        other = toy.plan_of(e.changed(method=method))
        found = measure(other, replace(begin(other), model=state.model)).own
        assert [found[name] for name in COLUMNS] == pytest.approx(np.mean(expected, 0), rel=1e-5)
        assert ("unseen_personalised" in found) == other.experiment.personalised


@pytest.mark.parametrize("share, left", [(0, 10), (0.01, 9), (0.3, 7), (0.99, 1)])
def test_the_count(share, left):
    assert len(fl.Synchronous(unseen=share).participation(10).eligible) == left


def test_listed_clients_are_evaluated_separately_only_on_request():
    e = setting(schedule=fl.Synchronous(clients=fl.Synchronous(unseen=0.3).participation(10).eligible))
    assert "unseen_client" not in last(e) and "unseen" not in e.to_json() and "adapt" not in e.to_json()
    assert last(e.changed(**{"evaluate.adapt_steps": 10})) == last(setting())


def test_a_client_must_remain():
    problems = setting().problems(**{"schedule.clients": UNSEEN})
    assert [problem.paths for problem in problems] == [("schedule.unseen", "schedule.clients")]


def test_resume(tmp_path):
    e, done = setting(method="ditto", rounds=4,
                      **{"schedule.sampler": fl.UniformSampler(m=2), "evaluate.adapt_shots": 5}), []
    run = fl.run(e, tmp_path / "stopped", on_round=done.append, stop=lambda: len(done) == 2)
    assert len(run.history) == 2
    columns = [*COLUMNS, "accuracy", "loss"]
    assert fl.open_run(run.path).resume().history[columns].equals(fl.run(e, tmp_path / "whole").history[columns])


def test_tuning_does_not_see_them():
    one, other = (_trial(setting(x), {"local.lr": 0.3}, 2, None, None, lambda: False, (5, 6)) for x in (X, altered()))
    assert one.held_out == other.held_out > 0


def test_a_model_without_gradients_is_not_adapted(shortened):
    found = last(shortened("heavy-hitters", **{"schedule.unseen": 0.3, "evaluate.validation": 0.2}))
    assert np.isnan(found["unseen_client"]) and np.isfinite(found["unseen_zero_shot"])
