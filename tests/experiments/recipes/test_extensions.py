"""FedSAM, FedExP and FedProto use public names only, and equal plain PyTorch loops in float64."""

import ast
import copy
import inspect

import pytest
import torch
from torch import nn
from torch.nn.functional import cross_entropy, mse_loss
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready
from tests.small_recipes import small_recipe

from ...engine.test_independent_loop import batches

SMALL = {"partition.clients": 18, "schedule": fl.Synchronous(dropout=0.1), "net.hidden": (8,), "local.steps": 3,
         "precision": "float64", "rounds": 3}


def played(name, **changes):
    """Three rounds, one client at a time; methods/test_plain_loops.py checks the stacked executor."""
    plan, executor = ready(small_recipe(name).changed(**SMALL | changes), fl.OneByOne(plain=True), "cpu", workers=1)
    state, ended = begin(plan), []
    for _ in range(3):
        state, events = run_round(plan, state, executor, never)
        ended.append(events[-1])
    return plan, state, ended, copy.deepcopy(plan.world.net)


def train(model, world, client, round, backward):
    optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
    for rows in batches(world, client, round, 16, None, 3):
        optimiser.zero_grad()
        backward(model, world.shards.x[rows], world.shards.y[rows])
        optimiser.step()
    return model


def vector(model):
    return parameters_to_vector(model.parameters()).detach()


def federated(model, world, ended, backward, server_lr):
    rates = []
    for event in ended:
        updates = torch.stack([vector(train(copy.deepcopy(model), world, client, event.round, backward)) - vector(model)
                               for client in event.cohort])
        shares = world.shards.train[event.cohort].double() / world.shards.train[event.cohort].sum()
        rates.append(server_lr(updates, shares))
        vector_to_parameters(vector(model) + rates[-1] * shares @ updates, model.parameters())
    return vector(model), rates


def sam(model, x, y):
    cross_entropy(model(x), y).backward()
    before, gradient = vector(model), parameters_to_vector(p.grad for p in model.parameters())
    vector_to_parameters(before + 0.05 * gradient / gradient.norm(), model.parameters())
    model.zero_grad()
    cross_entropy(model(x), y).backward()
    vector_to_parameters(before, model.parameters())


@pytest.mark.slow
def test_fedsam():
    plan, state, ended, model = played("fedsam")
    expected, _ = federated(model, plan.world, ended, sam, lambda updates, shares: 1.0)
    assert torch.allclose(plan.world.sent.take(state.model), expected, rtol=0, atol=1e-12)


@pytest.mark.slow
def test_fedexp():
    def server_lr(updates, shares):
        return max(1.0, float(shares @ updates.square().sum(1) / (2 * ((shares @ updates).square().sum() + 1e-3))))

    plan, state, ended, model = played("fedexp", **{"server.eps": 1e-3})
    expected, rates = federated(model, plan.world, ended, lambda m, x, y: cross_entropy(m(x), y).backward(), server_lr)
    assert torch.allclose(plan.world.sent.take(state.model), expected, rtol=0, atol=1e-12)
    assert [event.columns()["server_lr"] for event in ended] == pytest.approx(rates) and min(rates) > 1.5


@pytest.mark.slow
def test_fedproto():
    plan, state, ended, first = played("fedproto")
    world, prototypes, models = plan.world, {}, [copy.deepcopy(first) for _ in range(18)]

    def backward(model, x, y):
        features = model[:-1](x)
        targets = torch.stack([prototypes.get(int(k), own.detach()) for k, own in zip(y, features, strict=True)])
        (cross_entropy(model[-1](features), y) + mse_loss(features, targets)).backward()

    for event in ended:
        sent = {}
        for client in event.cohort:
            rows = world.shards.offsets[client] + torch.arange(world.shards.train[client])
            x, y = world.shards.x[rows], world.shards.y[rows]
            features = train(models[client], world, client, event.round, backward)[:-1](x).detach()
            for label in y.unique().tolist():
                sent.setdefault(label, []).append(features[y == label].mean(0))
        prototypes |= {label: torch.stack(each).mean(0) for label, each in sent.items()}
        assert event.bytes_by_kind == {"up": {"prototypes": len(event.cohort) * 720},
                                       "down": {"shared state": 18 * 720}}
    ours = world.layout.real.take(plan.models(state, torch.arange(18)))
    assert torch.allclose(ours, torch.stack([vector(model) for model in models]), rtol=0, atol=1e-12)


@pytest.mark.slow
@pytest.mark.parametrize("executor", [fl.Stacked(5), fl.OneByOne(plain=True)], ids=["stacked", "plain"])
def test_fedproto_pools_the_features_of_different_architectures(executor):
    e = small_recipe("fedproto").changed(**SMALL).changed(
        net=[fl.MLP(hidden=(4,)), fl.MLP(hidden=(5, 8))], partition=fl.IID(clients=2), schedule=fl.Synchronous())
    plan, executor = ready(e, executor, "cpu", workers=1)
    world, state, prototypes = plan.world, begin(plan), None
    models = copy.deepcopy(world.net.nets)

    def features(model, x):
        return model[:-1](x).unflatten(1, (4, -1)).mean(2)

    def backward(model, x, y):
        pull = 0 if prototypes is None else mse_loss(features(model, x), prototypes[y])
        (cross_entropy(model(x), y) + pull).backward()

    for round in (1, 2):
        state, sent = run_round(plan, state, executor, never)[0], []
        for client, model in enumerate(models):
            rows = world.shards.offsets[client] + torch.arange(world.shards.train[client])
            z = features(train(model, world, client, round, backward), world.shards.x[rows]).detach()
            sent.append(torch.stack([z[world.shards.y[rows] == label].mean(0) for label in range(10)]))
        prototypes = sum(sent) / 2
    for client, weights in enumerate(plan.models(state, torch.arange(2))):
        assert torch.allclose(vector(world.module(weights).nets[client]), vector(models[client]), rtol=0, atol=1e-12)


class Residual(nn.Module):
    def __init__(self):
        super().__init__()
        self.stem, self.block = nn.Conv2d(1, 3, 3), nn.Sequential(nn.Conv2d(3, 3, 1), nn.BatchNorm2d(3), nn.ReLU())
        self.dropout, self.head = nn.Dropout(0.1), nn.Linear(108, 10)

    def forward(self, x):
        x = self.stem(x)
        return self.head(self.dropout((x + self.block(x)).flatten(1)))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fedsam", "fedproto"])
def test_they_train_a_module_with_batch_norm_and_dropout(name):
    torch.manual_seed(0)
    e = small_recipe(name).changed(net=Residual(), rounds=3, **{"partition.clients": 3, "local.steps": 3,
                                                                 "evaluate.every": 3})
    first, again = ([event.train_loss for event in fl.stream(e) if hasattr(event, "train_loss")] for _ in range(2))
    assert first == again and first[-1] < first[0]


@pytest.mark.slow
@pytest.mark.parametrize("name, changes, message", [
    ("fedexp", {"encode": fl.SecureAggregation()}, "Extrapolation reads individual updates"),
    ("fedexp", {"privatise": fl.CentralDP(), "aggregate": fl.Mean(weights="uniform", denominator="expected")},
     "bypass"),
    ("fedproto", {"privatise": fl.LocalDP()}, "makes clients send the mean features of each class"),
    ("fedproto", {"net": fl.Logistic()}, "needs a hidden layer"),
    ("fedsam", {"local.correct": (fl.L1Penalty(), fl.SharpnessAware())}, "put it first"),
    ("fedsam", {"fairness": fl.PropFair()}, "would drop the penalty")], ids=range(6))
def test_refusals(name, changes, message):
    with pytest.raises(fl.BadInput, match=message):
        ready(small_recipe(name).changed(**changes), None, "cpu")


@pytest.mark.parametrize("part", ["SharpnessAware", "Extrapolation", "Prototypes"])
def test_it_uses_only_public_names(part):
    source = inspect.getsource(inspect.getmodule(getattr(fl, part)))
    nodes = list(ast.walk(ast.parse(source)))
    imported = {node.module for node in nodes if isinstance(node, ast.ImportFrom)} | {
        alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    assert imported <= {"__future__", "collections.abc", "typing", "torch", "pydantic", "fedlab_widgets"}
    used = {(ast.unparse(node.value), node.attr) for node in nodes if isinstance(node, ast.Attribute)}
    assert {name for owner, name in used if owner == "fl"} <= set(fl.__all__)
    assert all(owner == "self" for owner, name in used if name.startswith("_") and name != "__name__")
