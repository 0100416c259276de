"""Evaluation keeps the model's fast paths under any local training, and equals plain PyTorch."""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.evaluation.personal_rows import as_flat_models
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.metrics.scoring import _batch_size
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.runs.preparation import ready

from .test_traced_models import way

X = torch.randn(400, 1, 6, 6, generator=torch.Generator().manual_seed(0))
Y = torch.arange(400) % 3
ACTIVATION = F.relu


class Net(nn.Module):
    def __init__(self, *body, width=8):
        super().__init__()
        self.body = nn.Sequential(*body)
        self.head = nn.Linear(width, 3)

    def forward(self, x):
        return self.head(ACTIVATION(self.body(x)))


class Enlarged(nn.Module):
    def forward(self, x):
        return F.interpolate(x, scale_factor=8).mean(2).flatten(1)


def mlp(*extra, width=8):
    return Net(nn.Flatten(), nn.Linear(36, width), *extra, width=width)


def cnn(*extra):
    return Net(nn.Conv2d(1, 2, 3), nn.ReLU(), nn.MaxPool2d(2), *extra, nn.Flatten())


NETS = {
    "mlp": mlp,
    "dropout": lambda: mlp(nn.Dropout()),
    "layer norm": lambda: mlp(nn.LayerNorm(8)),
    "cnn": cnn,
    "batch norm": lambda: cnn(nn.BatchNorm2d(2)),
}
LOSSES = {
    "usual": None,
    "weighted": nn.CrossEntropyLoss(torch.tensor([1.0, 2.0, 3.0])),
    "own": lambda outputs, y: F.cross_entropy(outputs, y, label_smoothing=0.1),
}


def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
    for x, y in loader:
        optimiser.zero_grad()
        F.cross_entropy(model(x), y).backward()
        optimiser.step()


def experiment(net, loss=None, **changes):
    task = fl.from_arrays(X[:200], Y[:200], test=(X[200:], Y[200:]), loss=loss)
    return fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=3, **changes)


def assert_measures_like_plain(plan):
    state = begin(plan)
    found = measure(plan, state)
    expected = measure(replace(plan, world=plan.world.as_plain("as the reference")), state)
    assert torch.equal(found.counts, expected.counts)
    assert torch.equal(found.test_counts, expected.test_counts)
    assert found.test_loss == pytest.approx(expected.test_loss, rel=1e-5)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("net", "loss"),
    [
        ("mlp", "weighted"),
        ("mlp", "own"),
        ("dropout", "usual"),
        ("layer norm", "usual"),
        ("cnn", "usual"),
        ("cnn", "weighted"),
        ("batch norm", "own"),
    ],
)
def test_own_training_is_evaluated_like_built_in_training(net, loss):
    setting = experiment(NETS[net], LOSSES[loss])
    built_in, _ = ready(setting, None, "cpu")
    own, _ = ready(setting.changed(local=train), None, "cpu")
    assert own.world.plain and own.world.layers is None
    assert way(own.world.for_evaluation()) == way(built_in.world)
    assert_measures_like_plain(own)


def test_plain_executors_and_other_models_get_no_fast_path():
    e = experiment(NETS["dropout"], local=train)
    world = ready(e, None, "cpu")[0].world
    assert not world.unoptimised
    assert world.with_net(cnn()).unoptimised
    assert replace(world, net=cnn()).unoptimised
    assert ready(e, fl.OneByOne(plain=True), "cpu")[0].world.unoptimised


@pytest.mark.slow
def test_a_resumed_run_is_evaluated_as_before(tmp_path):
    e = experiment(cnn(), local=train).changed(rounds=2)
    whole = fl.run(e, tmp_path / "whole", progress=False)
    stopped = fl.run(e, tmp_path / "stopped", progress=False, on_round=lambda result: True)
    assert list(stopped.resume(progress=False).history.loss) == list(whole.history.loss)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_evaluation_follows_a_forward_that_training_changes(tmp_path, monkeypatch):
    monkeypatch.setitem(globals(), "ACTIVATION", F.relu)

    class Switching(fl.Method):
        def train(self, model, loader, client):
            global ACTIVATION
            ACTIVATION = torch.sin if client.round == 3 else F.relu
            self.sgd(model, loader)

    run = fl.run(experiment(mlp(), method=Switching()), tmp_path / "run", progress=False)
    expected = F.cross_entropy(run.model()(X[200:]), Y[200:])
    assert run.history.loss.iloc[-1] == pytest.approx(expected.item(), rel=1e-5)


EDITS = {
    "weights": lambda model: nn.init.normal_(model.head.weight),
    "activation": lambda model: model.body.add_module("1", nn.Tanh()),
    "hook": lambda model: model.register_forward_hook(lambda module, inputs, outputs: -outputs),
    "layer": lambda model: model.body.append(nn.Linear(8, 8)),
}


@pytest.mark.slow
@pytest.mark.parametrize("edit", EDITS)
def test_a_personalised_module_uses_the_explicit_pass_if_only_its_weights_differ(edit):
    class Edited(fl.Method):
        def personal(self, model, loader, client):
            EDITS[edit](model)
            return model

    plan, _ = ready(experiment(cnn(nn.Dropout()), method=Edited()), None, "cpu")
    reader, _ = as_flat_models(plan.world, *plan.predictors(begin(plan), plan.panel))
    assert (reader is plan.world) == (edit == "weights")
    assert_measures_like_plain(plan)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("net", "size"),
    [
        (lambda: mlp(nn.BatchNorm1d(8)), 1024),
        (lambda: mlp(width=2**14), 256),
        (lambda: Net(Enlarged(), width=48), 64),
        (lambda: nn.Sequential(nn.Flatten(), nn.Unflatten(1, (1, 6, 6)), cnn()), 64),
    ],
)
def test_batches_are_large_only_where_activations_are_small(net, size):
    plan, _ = ready(experiment(net), None, "cpu")
    assert _batch_size(plan.world, begin(plan).model, X, Y) == size
