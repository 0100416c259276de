"""Personalised models are evaluated in chunks, and on the test set only where the result is needed."""

import json
from unittest.mock import patch

import pytest
import torch
from torch import nn
from torch.utils.data import Dataset

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core import client_table
from fedlab_widgets.core.round_state import Round
from fedlab_widgets.engine import plan as plans
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.runs.store.stale import same_settings

from ..gpu.stand_in import Card

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = torch.randn(200, 5, generator=torch.Generator().manual_seed(0))
Y, GROUP = (X[:, 0] + X[:, 1] > 0).long(), (X[:, 1] > 0).long()


class AlwaysDropout(nn.Linear):
    def forward(self, x):
        return super().forward(nn.functional.dropout(x, 0.5))


class Augmented(Dataset):
    def __len__(self):
        return 42

    def __getitem__(self, i):
        return X[i] + torch.rand(()), int(Y[i])


def setting(**changes):
    return fl.Experiment(task=fl.from_arrays(X, Y, group=GROUP), partition=fl.IID(clients=7), net=fl.MLP(hidden=(6,)),
                         schedule=fl.Synchronous(sampler=fl.UniformSampler(m=2)), rounds=2, local=fl.SGD(epochs=1),
                         evaluate=fl.Evaluation(readings=(fl.Accuracy(),))).changed(**changes)


def metrics(plan, state):
    tables = measure(plan, state)
    losses = dict(enumerate(tables.losses.tolist()))
    return readings(plan.experiment, tables, 0).metrics | (tables.by_group or {}) | losses


def check(plan):
    for state, _ in toy.each_round(plan, 2):
        found = metrics(plan, state)
        with patch.object(plans, "CHUNK_BYTES", 2**30):
            assert found == pytest.approx(metrics(plan, state), rel=1e-5, nan_ok=True)


@pytest.fixture(autouse=True)
def small_chunks(monkeypatch):
    monkeypatch.setattr(plans, "CHUNK_BYTES", 1)


@pytest.mark.slow
@pytest.mark.parametrize("method, kind", [
    ("ditto", "counted"), ("apfl", "counted"), ("fedper", "counted"), ("local-only", "counted"), ("gossip", "counted"),
    ("fine-tuning", "counted"), ("per-fedavg", "counted"), ("fedper", "scored")])
def test_every_method(method, kind):
    y = Y if kind == "counted" else X[:, 0]
    check(toy.plan_of(setting(task=fl.from_arrays(X, y, group=GROUP), method=method)))


SETTINGS = {
    "batch norm": lambda: {"net": lambda: nn.Sequential(nn.Linear(5, 4), nn.BatchNorm1d(4), nn.Linear(4, 2))},
    "random model": lambda: {"net": lambda: AlwaysDropout(5, 2)},
    "random test set": lambda: {"task": fl.from_datasets(Augmented(), test=Augmented())},
    "no validation": lambda: {"task": fl.from_arrays(X, X[:, 0], group=GROUP), "evaluate.validation": 0},
    "thresholds": lambda: {"fairness": (fl.FairThresholds(scope="local"),)},
    "attack": lambda: {"attack": fl.Backdoor(malicious=(0, 1))},
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SETTINGS)
def test_neighbouring_settings(name):
    check(toy.plan_of(setting(personalise=fl.OwnModel(), **SETTINGS[name]())))


@pytest.mark.slow
def test_on_a_gpu():
    e = setting(personalise=fl.OwnModel(), **SETTINGS["random model"]() | {"schedule.unseen": 0.3})
    with Card():
        check(toy.plan_of(e, "cuda"))


def with_test_set(run):
    return [row["round"] for row in run.rows if row.get(run.metric) is not None]


ENDS = {
    "run": ({"rounds": 2}, [2]),
    "regression": ({"task": fl.from_arrays(X, X[:, 0], group=GROUP), "rounds": 2}, [2]),
    "tasks": ({"partition": fl.ClassIncremental(every=2, of=fl.IID(clients=3))}, [2, 4]),
    "target": ({"evaluate.monitor": "mean_client", "evaluate.target": 0}, [1]),
    "patience": ({"evaluate.monitor": "mean_client", "evaluate.patience": 2, "local.lr": 1e-9}, [1, 3]),
    "test target": ({"evaluate.target": 2, "rounds": 2}, [1, 2]),
    "no validation": ({"evaluate.validation": 0, "rounds": 2}, [1, 2]),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", ENDS)
def test_the_test_set_is_scored_where_it_is_needed(name, tmp_path):
    changes, rounds = ENDS[name]
    e = setting(method="ditto", rounds=4).changed(**changes)
    run = fl.run(e, tmp_path / "a")
    always = fl.run(e.changed(**{"evaluate.test_personalised": "always"}), tmp_path / "b")
    assert with_test_set(run) == rounds and len(with_test_set(always)) == len(run.rows)
    assert run.reported | {"seconds": 0} == always.reported | {"seconds": 0}
    assert run.history.mean_client.equals(always.history.mean_client)


@pytest.mark.slow
def test_a_stopped_run_is_scored_and_resumes_like_a_whole_one(tmp_path):
    e = setting(method="ditto", rounds=4)
    stopped = fl.run(e, tmp_path / "a", on_round=lambda result: result.round == 2)
    short = fl.run(e.changed(rounds=2), tmp_path / "b")
    assert stopped.reported["accuracy"] == short.reported["accuracy"] > 0
    (short.path / "snapshot.safetensors").unlink()   # so that its former last round is computed again
    assert with_test_set(stopped.resume()) == [4] and with_test_set(short.resume(rounds=4)) == [2, 4]


def test_a_client_without_samples_of_the_current_task_keeps_its_model(tmp_path):
    class Remembers(fl.Method):
        def train(self, model, loader, client):
            client.state["class"] = client.id

        def personal(self, model, loader, client):
            [*model.parameters()][-1].data[client.state["class"]] = 100
            return model

    class NeedsBatch(Remembers):
        def personal(self, model, loader, client):
            next(iter(loader))
            return model

    e = fl.Experiment(task=fl.from_arrays(X, Y, client=Y), method=Remembers(), rounds=2,
                      partition=fl.ClassIncremental(every=1, of=fl.Natural()))
    held = fl.run(e, tmp_path / "run").predict()
    assert {*held.clients} == {0, 1} and held.probabilities[:, 1] == pytest.approx(held.clients)
    with pytest.raises(fl.BadInput, match="no samples"):
        fl.run(e.changed(method=NeedsBatch()), tmp_path / "refused")


def test_a_saved_spec_keeps_its_default():
    e = setting(method="ditto")
    saved = json.loads(e.to_json())
    del saved["evaluate"]["test_personalised"]
    earlier = fl.Experiment.from_json(json.dumps(saved))
    assert fl.Experiment.from_json(e.to_json()) == e and earlier.evaluate.test_personalised == "always"
    assert not same_settings(earlier, e)


def test_large_client_states_wait_for_the_end_of_the_round_on_disk(monkeypatch):
    plan, held, original = toy.plan_of(setting(method="ditto")), [], Round.held
    expected = plan.models(toy.run(plan, 3)[0], plan.panel)
    monkeypatch.setattr(client_table, "HELD", 100)
    monkeypatch.setattr(Round, "held", lambda *args: held.append(original(*args)) or held[-1])
    assert torch.equal(plan.models(toy.run(plan, 3)[0], plan.panel), expected)
    assert {write.name for write in held if isinstance(write.rows, client_table.ClientTable)} == {"model"}
