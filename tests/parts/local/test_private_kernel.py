"""DP-SGD in C: it equals plain PyTorch, clips every sample, and adds the noise that the accountant assumes."""

import shutil
from dataclasses import replace
from functools import cache

import pytest
import torch
from scipy.stats import kstest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core import kernels
from fedlab_widgets.core.types import Interrupted, PartState
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.local import poisson_batches, private_loop
from fedlab_widgets.parts.local.flat_loop import FlatRound
from fedlab_widgets.parts.local.private_kernel import PrivateKernel
from fedlab_widgets.runs.preparation import ready
from tests.marks import slow_except

from .test_step_loop import ByCell, SmallLogits

pytestmark = pytest.mark.skipif(not (kernels._RUNS_HERE and shutil.which("cc")), reason="needs Linux, AVX2 and cc")
SIZES = torch.tensor([9, 1, 75, 20])
TABLE = torch.arange(24.0).view(4, 6) % 7 / 2


@pytest.fixture(autouse=True)
def called(monkeypatch):
    """The kernel's functions that ran."""
    names, call = set(), PrivateKernel._call
    monkeypatch.delenv("FEDLAB_COMPILE", raising=False)
    monkeypatch.setattr(PrivateKernel, "_call", lambda self, name, *a: (names.add(name), call(self, name, *a)))
    return names


@cache
def task():
    i = torch.arange(SIZES.sum())
    x, y = torch.randn(len(i), 11, generator=torch.Generator().manual_seed(0)), i % 3
    return fl.from_arrays(x, y, group=i % 2, client=torch.repeat_interleave(SIZES), test=(-x, y, i % 2), validation=0)


def deep():
    return nn.Sequential(nn.Linear(11, 13), nn.Tanh(), nn.Linear(13, 14, bias=False), nn.Sigmoid(), nn.Linear(14, 3))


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
    one = private_loop.PrivateRound(e.local, world, state.model.expand(len(cohort), -1), cohort, PartState(),
                                    world.keys("training", 1, cohort.ids), None, stop)
    if table is not None:
        one.table, one.weighted = table[one.order].to(one.w), True
    return one


CASES = {
    "mlp": ({"local.steps": None, "local.epochs": 1}, {"steps"}),
    "float32": ({"precision": "float32"}, {"steps"}),
    "logistic": ({"net": fl.Logistic()}, {"steps"}),
    "own model": ({"net": deep, "local.clip": 1.7}, {"steps"}),
    "empty batches": ({"local.batch": 1, "local.steps": 6}, {"steps"}),
    "several passes": ({"local.batch": 70, "local.steps": 1}, {"steps"}),
    "fedprox": ({"local.correct": fl.Proximal(mu=0.5)}, {"steps"}),
    "scaffold": ({"method": fl.SCAFFOLD()}, {"steps"}),
    "poisoned": ({"attack": fl.LabelFlip(malicious=(2,))}, {"clipped_sum"}),
    "weights and penalty": ({"fairness": (ByCell(), SmallLogits())}, {"clipped_sum"}),
    "unsupported": ({"net": no_last_bias}, set()),
}


@pytest.mark.parametrize("name", slow_except(CASES, "mlp", "several passes", "weights and penalty"))
def test_training_equals_plain_pytorch(called, name):
    changes, functions = CASES[name]
    changes = {"local.steps": 2} | changes   # plain PyTorch takes a backward pass for each sample
    expected = trained(changes, fl.OneByOne(plain=True))
    assert not called
    torch.testing.assert_close(trained(changes), expected, rtol=0, atol=100 * torch.finfo(expected.dtype).eps)
    assert called == functions


@pytest.mark.slow
@pytest.mark.parametrize("case", ["fedprox", "poisoned", "weights and penalty"])
def test_chunks_and_windows_change_no_bit(monkeypatch, case):
    changes = CASES[case][0] | {"precision": "float32"}
    expected = trained(changes, fl.Stacked(chunk=4, workers=1))
    monkeypatch.setattr(poisson_batches, "ROOM", 130)
    monkeypatch.setattr(private_loop, "ROOM", 70)
    assert trained(changes, fl.Stacked(chunk=2, workers=1)).equal(expected)


def test_own_noise_weights_and_an_empty_client_with_and_without_the_kernel(called, monkeypatch):
    rounds = [private_round({}, TABLE, train=torch.tensor([9, 0, 75, 20])) for _ in range(3)]
    for each in rounds:
        each.noise = each.noise * (1 + each.order[:, None])
    found = rounds[0].train(), FlatRound.train(rounds[1])
    assert called == {"steps", "clipped_sum"}
    monkeypatch.setenv("FEDLAB_COMPILE", "0")
    expected = rounds[2].train()
    for each in found:
        torch.testing.assert_close((each.end, each.loss), (expected.end, expected.loss), rtol=0, atol=1e-13)
        assert each.end[1].equal(rounds[0].start[1])


@pytest.mark.parametrize("table", [None, TABLE], ids=["unweighted", "weighted"])
@pytest.mark.parametrize("scale", [1, 1e6])
def test_one_sample_moves_the_sum_by_its_weight_times_the_clipping_norm(called, table, scale):
    changes = {"net": deep, "local.batch": 100, "local.clip": 0.01, "local.lr": 1.0}
    shards = private_round(changes).world.shards
    last, sums = shards.offsets + SIZES - 1, []
    for sizes in (SIZES, SIZES - (SIZES > 1).long()):
        one = private_round(changes, table, train=sizes, x=shards.x.index_copy(0, last, shards.x[last] * scale))
        sums.append((one.train().end - one.start) * sizes[:, None])
    weights = 1 if table is None else table[range(4), 3 * shards.group[last] + shards.y[last]]
    torch.testing.assert_close((sums[0] - sums[1]).norm(dim=1), (SIZES > 1).double() * weights * 0.01)
    assert called == {"steps"}


def test_every_parameter_gets_fresh_gaussian_noise_of_its_clients_deviation(called):
    one = private_round({"net": fl.MLP(hidden=(333,)), "precision": "float32", "local.steps": 49, "local.clip": 1e-6})
    deviations = torch.tensor([[0.1], [0.2], [0.3], [0.4]])
    one.noise = deviations[one.order]
    moved, real = one.train().end - one.start, one.world.layout.real
    unit = real.take(moved) * SIZES.clamp(max=8)[:, None] / (one.lr * deviations * 7)
    assert called == {"steps"} and real.put(real.take(moved)).equal(moved)
    assert unit.abs().amax(0).min() > 0.01 and kstest(unit.flatten(), "norm").pvalue > 1e-4
    torch.testing.assert_close(unit.cov(), torch.eye(4), rtol=0, atol=4 * (2 / real.width) ** 0.5)


@pytest.mark.parametrize("batch, functions", [(8, {"steps"}), (70, set())])
def test_large_batches_of_large_models_are_left_to_pytorch(called, batch, functions):
    private_round({"net": fl.MLP(hidden=(400, 400)), "local.batch": batch, "local.steps": 1}).train()
    assert called == functions


@pytest.mark.parametrize("changes", [{"local.noise_multiplier": 0.0}, {"local.batch": 100}], ids=["batches", "noise"])
def test_the_seed_does_not_reproduce_a_real_site(called, monkeypatch, changes):
    one, other = private_round(changes), private_round(changes)
    monkeypatch.setattr(type(one.world.task), "at_sites", True)
    assert not one.train().end.allclose(other.train().end) and not called


def test_a_long_round_can_be_stopped():
    with pytest.raises(Interrupted):
        private_round({"local.steps": 100}, stop=iter([False, True]).__next__).train()
