"""Stacked convolutions under SGD and DP-SGD equal plain PyTorch."""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.runs.preparation import ready

from .test_traced_models import SGD, one_round

SHAPE, PRIVATE = (3, 23, 25), fl.PrivateSGD(batch=4, clip=0.9, noise_multiplier=1.0, secret_noise=False)


def block(*arguments, hop=2, **options):
    return nn.Conv2d(*arguments, **options), nn.ReLU(), nn.MaxPool2d(2, hop)


def first():
    return block(3, 6, 5, padding=2)


# The layers before the last.
MODELS = {
    "lenet": lambda: [*first(), *block(6, 16, 3, bias=False), nn.Flatten(), nn.LazyLinear(7), nn.Tanh()],
    "dropout on odd features": lambda: [*first(), *block(6, 5, 6), nn.Flatten(), nn.Dropout(0.3)],
    "channel dropout": lambda: [*first(), nn.Dropout2d(0.3), nn.Flatten()],
    "opacus": lambda: [*block(3, 9, 8, 2, 3, hop=1), *block(9, 8, 4, 2, hop=1), nn.Flatten()],
    "grouped": lambda: [*first(), *block(6, 4, 3, groups=2), nn.Flatten()],
    "narrow and strided": lambda: [nn.Conv2d(3, 3, 1, 2), *first(), nn.Flatten()],
}


def assert_equals_plain(name, local, precision="float64", sizes=(17, 5, 9), **changes):
    torch.manual_seed(0)
    *clients, test = (TensorDataset(torch.randn(n, *SHAPE), torch.arange(n) % 3) for n in (*sizes, 6))
    net = nn.Sequential(*MODELS[name](), nn.LazyLinear(3))
    net(torch.zeros(1, *SHAPE))
    task = fl.from_datasets(clients, test=test, validation=0)
    plan, executor = ready(fl.Experiment(task=task, net=net, local=local, precision=precision, **changes), None, "cpu")
    assert plan.world.layers and executor.chunk > 1
    expected = one_round(replace(plan, world=plan.world.as_plain("as the reference")), fl.OneByOne(plain=True))
    tolerance = 1e-11 if precision == "float64" else 1e-4
    torch.testing.assert_close(one_round(plan, executor), expected, rtol=0, atol=tolerance)


@pytest.mark.slow
@pytest.mark.parametrize("local", [SGD, PRIVATE], ids=["sgd", "private"])
@pytest.mark.parametrize("name", MODELS)
def test_models(name, local):
    assert_equals_plain(name, local, "float32" if name == "narrow and strided" else "float64")


@pytest.mark.slow
@pytest.mark.parametrize(
    "local, changes",
    [
        (fl.SGD(batch=8), {}),
        (fl.SGD(batch=8, weight_decay=0.3), {}),
        (fl.SGD(batch=None), {}),
        (fl.SGD(batch=8, correct=[fl.Proximal(mu=1)]), {}),
        (SGD, {"personalise": fl.OwnModel()}),
        (SGD, {"precision": "float32"}),
        (fl.SGD(batch=8, clip=0.2), {}),
    ],
)
def test_settings(local, changes):
    assert_equals_plain("lenet", local, **changes)


@pytest.mark.slow
def test_a_batch_of_several_blocks():
    local = fl.PrivateSGD(batch=165, clip=0.9, noise_multiplier=1.0, secret_noise=False)
    assert_equals_plain("opacus", local, sizes=(165,))
