"""DP-SGD by the explicit pass equals plain PyTorch, clips every sample, and adds the accounted noise."""

from dataclasses import replace
from functools import cache

import pytest
import torch
from scipy.stats import kstest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.fast.chain import Gradient
from fedlab_widgets.core.types import Interrupted, PartState
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.local import poisson_batches, private_loop
from fedlab_widgets.runs.preparation import ready
from tests.marks import slow_except

from .test_step_loop import ByCell, SmallLogits

SIZES = torch.tensor([9, 1, 75, 20])
TABLE = torch.arange(24.0).view(4, 6) % 7 / 2


@pytest.fixture(autouse=True)
def called(monkeypatch):
    """Has an entry for each pass whose gradients the explicit pass clipped."""
    passes, add = [], Gradient.add_clipped
    monkeypatch.setattr(Gradient, "add_clipped", lambda *arguments: (passes.append(1), add(*arguments)))
    return passes


@cache
def task(loss=None):
    i = torch.arange(SIZES.sum())
    x, y = torch.randn(len(i), 11, generator=torch.Generator().manual_seed(0)), i % 3
    return fl.from_arrays(
        x, y, group=i % 2, client=torch.repeat_interleave(SIZES), test=(-x, y, i % 2), validation=0, loss=loss
    )


def deep():
    return nn.Sequential(nn.Linear(11, 13), nn.Tanh(), nn.Linear(13, 14, bias=False), nn.Sigmoid(), nn.Linear(14, 3))


def convolutional():
    layers = nn.Conv2d(1, 4, (1, 3), padding=(0, 1)), nn.Tanh(), nn.Flatten(), nn.Linear(44, 3)
    return nn.Sequential(AsImage(), *layers)


class AsImage(nn.Module):
    def forward(self, x):
        return x.view(-1, 1, 1, 11)


def with_dropout():
    return nn.Sequential(nn.Dropout(0.2), *deep())


def no_last_bias():
    return nn.Sequential(nn.Linear(11, 3, bias=False))


def experiment(changes):
    local = fl.PrivateSGD(epochs=1, batch=8, clip=1.5, noise_multiplier=0.3, secret_noise=False)
    e = fl.Experiment(task=task(), net=fl.MLP(hidden=(19,)), precision="float64", rounds=2, local=local)
    return e.changed(**changes)


def trained(changes, executor=None):
    plan, settled = ready(experiment(changes), executor, "cpu")
    return run(plan, 2, executor=settled)[0].model


def private_round(changes, table=None, stop=lambda: False, **shards):
    e = experiment(changes)
    world = world_of(e, torch.device("cpu"))
    state = begin(prepare(e, world))
    world = replace(world, shards=replace(world.shards, **shards))
    cohort = e.schedule.next(world, state)[0]
    one = private_loop.PrivateRound(
        e.local,
        world,
        state.model.expand(len(cohort), -1),
        cohort,
        PartState(),
        world.keys("training", 1, cohort.ids),
        None,
        stop,
    )
    if table is not None:
        one.table, one.weighted = table[one.order].to(one.w), True
    return one


FAIR, WEIGHTED = (ByCell(), SmallLogits()), nn.CrossEntropyLoss(torch.tensor([1.0, 3.0, 0.5]))
CASES = {
    "mlp": {"local.steps": None, "local.epochs": 1},
    "float32": {"precision": "float32"},
    "logistic": {"net": fl.Logistic()},
    "own model": {"net": deep, "local.clip": 1.7},
    "no last bias": {"net": no_last_bias},
    "dropout": {"net": with_dropout},
    "convolution": {"net": convolutional, "fairness": FAIR},
    "empty batches": {"local.batch": 1, "local.steps": 6},
    "momentum": {"local.momentum": 0.5},
    "fedprox": {"local.correct": fl.Proximal(mu=0.5)},
    "scaffold": {"method": fl.SCAFFOLD()},
    "poisoned": {"attack": fl.LabelFlip(malicious=(2,))},
    "class weights": {"task": task(WEIGHTED), "net": with_dropout},
    "weights and penalty": {"fairness": FAIR},
}


@pytest.mark.parametrize("name", slow_except(CASES, "mlp", "dropout", "convolution", "weights and penalty"))
def test_training_equals_plain_pytorch(called, monkeypatch, name):
    monkeypatch.setattr(poisson_batches, "SPREAD", 0)  # many batches then need a second pass
    changes = {"local.steps": 2} | CASES[name]
    expected = trained(changes, fl.OneByOne(plain=True))
    assert not called
    torch.testing.assert_close(trained(changes), expected, rtol=0, atol=100 * torch.finfo(expected.dtype).eps)
    assert called


@pytest.mark.slow
@pytest.mark.parametrize("case", ["fedprox", "dropout", "poisoned", "weights and penalty"])
def test_chunks_and_windows_change_no_bit(monkeypatch, case):
    changes = CASES[case] | {"precision": "float32"}
    expected = trained(changes, fl.Stacked(chunk=4, workers=1))
    monkeypatch.setattr(poisson_batches, "ROOM", 130)
    assert trained(changes, fl.Stacked(chunk=2, workers=1)).equal(expected)


@pytest.mark.parametrize("net, fairness", [(with_dropout, ()), (convolutional, FAIR)], ids=["dropout", "fair"])
def test_persons_of_any_size_are_as_in_plain_pytorch(net, fairness):
    ids = torch.repeat_interleave(torch.tensor([1, 17, 2, 3, 1, 40, 2, 20]))
    x, y, group = torch.randn(len(ids), 11, generator=torch.Generator().manual_seed(0)), ids % 3, torch.arange(86) % 2
    persons = fl.from_arrays(x, y, group=group, client=ids % 2, split_by_id=ids, test=(-x, y, group), validation=0)
    changes = {"task": persons, "net": net, "fairness": fairness, "local.unit": "person", "local.batch": 3}
    torch.testing.assert_close(trained(changes), trained(changes, fl.OneByOne(plain=True)), rtol=0, atol=1e-12)


def test_own_noise_weights_and_an_empty_client_are_as_under_autograd(called):
    explicit, general = (private_round({}, TABLE, train=torch.tensor([9, 0, 75, 20])) for _ in range(2))
    for each in (explicit, general):
        each.noise = each.noise * (1 + each.order[:, None])
    general.world = replace(general.world, chain=None)
    expected = general.train()
    assert not called
    found = explicit.train()
    torch.testing.assert_close((found.end, found.loss), (expected.end, expected.loss), rtol=0, atol=1e-13)
    assert called and found.end[1].equal(explicit.start[1])


@pytest.mark.parametrize("net", [deep, convolutional])
@pytest.mark.parametrize("table", [None, TABLE], ids=["unweighted", "weighted"])
@pytest.mark.parametrize("scale", [1, 1e6])
def test_one_sample_moves_the_sum_by_its_weight_times_the_clipping_norm(called, net, table, scale):
    changes = {"net": net, "local.batch": 100, "local.clip": 0.01, "local.lr": 1.0}
    shards = private_round(changes).world.shards
    last, sums = shards.offsets + SIZES - 1, []
    for sizes in (SIZES, SIZES - (SIZES > 1).long()):
        one = private_round(changes, table, train=sizes, x=shards.x.index_copy(0, last, shards.x[last] * scale))
        sums.append((one.train().end - one.start) * sizes[:, None])
    weights = 1 if table is None else table[range(4), 3 * shards.group[last] + shards.y[last]]
    torch.testing.assert_close((sums[0] - sums[1]).norm(dim=1), (SIZES > 1).double() * weights * 0.01)
    assert called


def test_every_parameter_gets_fresh_gaussian_noise_of_its_clients_deviation(called):
    one = private_round({"net": fl.MLP(hidden=(333,)), "precision": "float32", "local.steps": 49, "local.clip": 1e-6})
    deviations = torch.tensor([[0.1], [0.2], [0.3], [0.4]])
    one.noise = deviations[one.order]
    moved, real = one.train().end - one.start, one.world.layout.real
    unit = real.take(moved) * SIZES.clamp(max=8)[:, None] / (one.lr * deviations * 7)
    assert called and real.put(real.take(moved)).equal(moved)
    assert unit.abs().amax(0).min() > 0.01 and kstest(unit.flatten(), "norm").pvalue > 1e-4
    torch.testing.assert_close(unit.cov(), torch.eye(4), rtol=0, atol=4 * (2 / real.width) ** 0.5)


def test_secret_noise_differs_between_rounds_with_the_same_batches_and_keys(called):
    one, other = (private_round({"local.secret_noise": True, "local.batch": 100}).train() for _ in range(2))
    assert called and not one.end.allclose(other.end, atol=1e-4)


@pytest.mark.parametrize("changes", [{"local.noise_multiplier": 0.0}, {"local.batch": 100}], ids=["batches", "noise"])
def test_the_seed_does_not_reproduce_a_real_site(called, monkeypatch, changes):
    one, other = private_round(changes), private_round(changes)
    monkeypatch.setattr(type(one.world.task), "at_sites", True)
    assert not one.train().end.allclose(other.train().end) and not called


def test_a_long_round_can_be_stopped():
    with pytest.raises(Interrupted):
        private_round({"local.steps": 100}, stop=iter([False, True]).__next__).train()
