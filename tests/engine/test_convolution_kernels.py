"""Whole SGD steps and DP-SGD's convolutions in C equal plain PyTorch, or step aside."""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core import kernels
from fedlab_widgets.runs.preparation import ready

from .test_traced_models import SGD, one_round

SHAPE, PRIVATE = (3, 23, 25), fl.PrivateSGD(batch=4, clip=0.9, noise_multiplier=1.0, secret_noise=False)


def block(*arguments, hop=2, **options):
    return nn.Conv2d(*arguments, **options), nn.ReLU(), nn.MaxPool2d(2, hop)


def first():
    return block(3, 6, 5, padding=2)


# name: (the layers before the last, whether SGD takes whole steps in C, blocks whose per-sample gradients are in C)
MODELS = {
    "lenet": (lambda: [*first(), *block(6, 16, 3, bias=False), nn.Flatten(), nn.LazyLinear(7), nn.Tanh()], True, 2),
    "dropout on odd features": (lambda: [*first(), *block(6, 5, 6), nn.Flatten(), nn.Dropout(0.3)], True, 2),
    "channel dropout": (lambda: [*first(), nn.Dropout2d(0.3), nn.Flatten()], False, 1),
    "opacus": (lambda: [*block(3, 9, 8, 2, 3, hop=1), *block(9, 8, 4, 2, hop=1), nn.Flatten()], False, 2),
    "grouped": (lambda: [*first(), *block(6, 4, 3, groups=2), nn.Flatten()], False, 1),
    "unpooled first": (lambda: [nn.Conv2d(3, 3, 1), *first(), nn.Flatten()], False, 1),
    "no bias": (lambda: [*first(), nn.Flatten(), nn.LazyLinear(7, bias=False)], False, 1),
}


@pytest.fixture
def check(monkeypatch):
    """Compares a round with plain PyTorch. Returns whether it took whole steps, and how many kernels ran per sample."""
    if not kernels.available():
        pytest.skip("needs Linux, AVX2 and cc")
    calls, call = [], kernels.Kernel.__call__
    monkeypatch.setattr(kernels.Kernel, "__call__", lambda *given: (calls.append(given), call(*given)))

    def compare(name, local, precision="float64", sizes=(17, 5), **changes):
        torch.manual_seed(0)
        *clients, test = (TensorDataset(torch.randn(n, *SHAPE), torch.arange(n) % 3) for n in (*sizes, 6))
        net = nn.Sequential(*MODELS[name][0](), nn.LazyLinear(3))
        net(torch.zeros(1, *SHAPE))
        e = fl.Experiment(task=fl.from_datasets(clients, test=test, validation=0), net=net, local=local,
                          precision=precision, **changes)
        plan, executor = ready(e, None, "cpu")
        expected = one_round(replace(plan, world=plan.world.as_plain("as the reference")), fl.OneByOne(plain=True))
        torch.testing.assert_close(one_round(plan, executor), expected, rtol=0,
                                   atol=1e-11 if precision == "float64" else 1e-4)
        return (any(given[1] == "steps" for given in calls),
                len({given[0] for given in calls if given[1] == "backward" and given[-1] is True}))

    return compare


@pytest.mark.slow
@pytest.mark.parametrize("name", [
    "lenet", "dropout on odd features", "opacus", "grouped", pytest.param("channel dropout", marks=pytest.mark.release),
    pytest.param("unpooled first", marks=pytest.mark.release), pytest.param("no bias", marks=pytest.mark.release)])
def test_models(check, name):
    check(name, SGD)
    assert check(name, PRIVATE) == MODELS[name][1:]


@pytest.mark.slow
@pytest.mark.parametrize("local, changes, whole", [
    (fl.SGD(batch=8), {}, True), (fl.SGD(batch=8, weight_decay=0.3), {}, True), (fl.SGD(batch=None), {}, True),
    (fl.SGD(batch=8, correct=[fl.Proximal(mu=1)]), {}, True), (SGD, {"personalise": fl.OwnModel()}, True),
    (SGD, {"precision": "float32"}, True), (fl.SGD(batch=8, clip=0.2), {}, False)])
def test_settings(check, local, changes, whole):
    assert check("lenet", local, **changes) == (whole, 0)


@pytest.mark.slow
def test_a_batch_of_several_blocks(check):
    local = fl.PrivateSGD(batch=165, clip=0.9, noise_multiplier=1.0, secret_noise=False)
    assert check("opacus", local, sizes=(165,)) == (False, 2)
