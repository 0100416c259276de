"""Chunks and reused test results give what evaluating all clients' models at once gives."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from torch import nn
from torch.utils.data import Dataset

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core import client_table
from fedlab_widgets.core.round_state import Round
from fedlab_widgets.engine import evaluation
from fedlab_widgets.engine import plan as plans
from fedlab_widgets.engine.evaluation import measure, readings

from ..gpu.stand_in import Card
from ..grids import slow_except

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = torch.randn(400, 5, generator=torch.Generator().manual_seed(0))
Y, GROUP = (X[:, 0] + X[:, 1] > 0).long(), (X[:, 1] > 0).long()
SCALE = [1.0]


class AlwaysDropout(nn.Linear):
    def forward(self, x):
        return super().forward(nn.functional.dropout(x, 0.5))


class Augmented(Dataset):
    def __len__(self):
        return 100

    def __getitem__(self, i):
        return X[i] + torch.rand(()), int(Y[i])


class Scaled(nn.Module):
    """It has no tensors: what it predicts depends on an attribute and on a global variable."""

    def __init__(self, factor):
        super().__init__()
        self.factor = np.array(factor)

    def forward(self, x):
        return x[:, :2] * float(self.factor) * SCALE[0]


def setting(**changes):
    return fl.Experiment(task=fl.from_arrays(X, Y, group=GROUP), partition=fl.IID(clients=7), net=fl.MLP(hidden=(6,)),
                         schedule=fl.Lockstep(sampler=fl.Fixed(m=2)), rounds=2,
                         evaluate=fl.Evaluation(readings=(fl.Accuracy(),))).changed(**changes)


def metrics(plan, state):
    tables = measure(plan, state)
    losses = dict(enumerate(tables.losses.tolist()))
    return readings(plan.experiment, tables, 0).metrics | (tables.by_group or {}) | losses


def check(plan):
    at_once = replace(plan, world=replace(plan.world, revision=5))
    for state, _ in toy.each_round(plan, 2):
        found = metrics(plan, state)
        assert found == pytest.approx(metrics(at_once, state), rel=1e-5, nan_ok=True)
        np.testing.assert_equal(found, metrics(replace(plan), state), "a resumed run has nothing to reuse")
    return state


@pytest.fixture(autouse=True)
def small_chunks(monkeypatch):
    monkeypatch.setattr(plans, "CHUNK_BYTES", 1)


@pytest.fixture
def passes(monkeypatch):
    """The number of models in each pass over the test set."""
    counts, original = [], evaluation._test_set
    monkeypatch.setattr(evaluation, "_test_set", lambda world, n: counts.append(n) or original(world, n))
    return counts


@pytest.mark.parametrize("method", ["ditto", "apfl", "fedper", "local-only", "gossip", "fine-tuning", "per-fedavg"])
@pytest.mark.parametrize("y", [Y, X[:, 0]], ids=["counted", "scored"])
def test_every_method(method, y):
    check(toy.plan_of(setting(task=fl.from_arrays(X, y, group=GROUP), method=method)))


SETTINGS = {
    "batch norm": lambda: {"net": lambda: nn.Sequential(nn.Linear(5, 4), nn.BatchNorm1d(4), nn.Linear(4, 2))},
    "random model": lambda: {"net": lambda: AlwaysDropout(5, 2)},
    "random test set": lambda: {"task": fl.from_datasets(Augmented(), test=Augmented())},
    "no validation": lambda: {"task": fl.from_arrays(X, X[:, 0], group=GROUP), "evaluate.validation": 0},
    "thresholds": lambda: {"fairness": (fl.FairThresholds(scope="local"),)},
    "attack": lambda: {"attack": fl.Backdoor(liars=(0, 1))},
}


@pytest.mark.long
@pytest.mark.parametrize("name", SETTINGS)
def test_neighbouring_settings(name):
    check(toy.plan_of(setting(personalise=fl.OwnModel(), **SETTINGS[name]())))


@pytest.mark.long
@pytest.mark.parametrize("name", slow_except(["batch norm", "random model", "random test set", "attack"],
                                             ["random model"]))
def test_on_a_gpu(name):
    e = setting(personalise=fl.OwnModel(), **SETTINGS[name]() | {"schedule.unseen": 0.3})
    with Card():
        check(toy.plan_of(e, "cuda"))


@pytest.mark.parametrize("y", [Y, X[:, 0]], ids=["counted", "scored"])
def test_only_changed_models_see_the_test_set(y, passes):
    plan = toy.plan_of(setting(task=fl.from_arrays(X, y), method="ditto"))
    for state, _ in toy.each_round(plan, 3):
        passes.clear()
        measure(plan, state)
        assert sum(passes) == 2 + 1 + 1, "the participants', that of all who never trained, and the global model"


def test_other_data_are_scored_again():
    plan = toy.plan_of(setting(method="ditto"))
    state, data = check(plan), plan.world.data
    flipped = replace(plan, world=replace(plan.world, data=replace(data, test_y=1 - data.test_y)))
    assert metrics(flipped, state)["accuracy"] == pytest.approx(1 - metrics(plan, state)["accuracy"])


@pytest.mark.long
def test_modules_are_compared_by_all_that_they_depend_on(passes, monkeypatch):
    class Scales(fl.Method):
        def personal(self, model, loader, client):
            return Scaled(1 + client.id % 3)

    plan = toy.plan_of(setting(method=Scales()))
    state = check(plan)
    passes.clear()
    before = metrics(plan, state)
    assert passes == [1], "the global model alone"
    monkeypatch.setitem(globals(), "SCALE", [2.0])
    assert before["loss"] != metrics(plan, state)["loss"] == metrics(replace(plan), state)["loss"]


def test_large_client_states_wait_for_the_end_of_the_round_on_disk(monkeypatch):
    plan, held, original = toy.plan_of(setting(method="ditto")), [], Round.held
    expected = plan.models(toy.run(plan, 3)[0], plan.panel)
    monkeypatch.setattr(client_table, "HELD", 100)
    monkeypatch.setattr(Round, "held", lambda *args: held.append(original(*args)) or held[-1])
    assert torch.equal(plan.models(toy.run(plan, 3)[0], plan.panel), expected)
    assert {write.name for write in held if isinstance(write.rows, client_table.Table)} == {"model"}
