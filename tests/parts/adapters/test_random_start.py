"""An adapter warns if it freezes random weights, and the warm start that it recommends helps."""

import random

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.engine.build_world import build
from fedlab_widgets.studies.sweep_methods import changed

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=2)
ADAPTERS = ["lora", "fedins", "ffa-lora", "fedex-lora", "mos", "mhr", "scalearn"]


def chosen(e, name):
    return changed(e, {"method": name})


def warns_about_base(e):
    return any("net.of" in fl.Problem.of(warning).paths for warning in e.net.remarks(plan_of(e)))


@pytest.mark.slow
@pytest.mark.parametrize("name", ADAPTERS)
def test_an_untrained_base_gets_a_warning(name):
    assert warns_about_base(chosen(DIGITS, name))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:net = ScaledAdapters has one source")
@pytest.mark.parametrize("name", [
    "lora",
    pytest.param("fedins", marks=pytest.mark.release),
    pytest.param("scalearn", marks=pytest.mark.release),
])
def test_a_warm_start_ends_the_warning_and_gives_a_useful_accuracy(name):
    e = chosen(DIGITS, name).changed(**{"net.of": "warm_start"})
    assert not warns_about_base(e)
    assert fl.run(e, progress=False).history.accuracy.iloc[-1] > 0.75


def test_a_users_model_may_be_pretrained():
    own = nn.Sequential(nn.Flatten(), nn.Linear(64, 10))
    assert not warns_about_base(chosen(DIGITS.changed(net=own), "lora"))


class Augmented(torch.utils.data.Dataset):
    def __len__(self):
        return 200

    def __getitem__(self, i):
        noise = torch.rand(4) + random.random() + np.random.rand()
        return torch.eye(4)[i % 4] + 0.1 * noise, i % 4


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*split off from randomly augmented data")
def test_a_warm_start_on_a_lazy_dataset_learns_and_repeats():
    e = chosen(DIGITS.changed(task=fl.from_datasets(Augmented()), net=fl.WarmStart()), "lora")
    public = plan_of(e).world.public
    first, second = (build(e.net, public, seed=0) for _ in range(2))
    torch.testing.assert_close(first.state_dict(), second.state_dict(), rtol=0, atol=0)
    assert first(torch.eye(4) + 0.15).argmax(1).tolist() == [0, 1, 2, 3]
