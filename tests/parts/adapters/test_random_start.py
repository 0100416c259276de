"""An adapter that is chosen in the lab gets a pretrained model, and one that freezes random weights warns."""

import random

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.engine.build_world import build
from fedlab_widgets.experiments.methods.recipes import recipe_changes
from fedlab_widgets.studies.sweep_methods import changed

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=2)
ADAPTERS = ["lora", "fedins", "ffa-lora", "fedex-lora", "mos", "mhr", "scalearn"]


def chosen(e, name):
    return e.changed(**recipe_changes(e, name, pretrain=True))


def warns_about_base(e):
    return any("net.of" in fl.Problem.of(warning).paths for warning in e.net.remarks(plan_of(e)))


@pytest.mark.parametrize("name", ADAPTERS)
def test_a_chosen_adapter_reaches_a_useful_accuracy(name):
    e = chosen(DIGITS, name)
    assert e.net.of == fl.WarmStart(of=DIGITS.net) and not warns_about_base(e)
    assert fl.run(e, progress=False).history.accuracy.iloc[-1] > 0.75


@pytest.mark.parametrize("name", ADAPTERS)
def test_a_sweep_keeps_its_model_and_warns(name):
    e = changed(DIGITS, {"method": name})
    assert e.net.of == DIGITS.net and warns_about_base(e)


def test_a_request_keeps_its_model():
    e = fl.wish("LoRA with batch 16", DIGITS, quiet=True).experiment
    assert e.net.of == DIGITS.net and e.local.batch == 16


def test_a_pretrained_or_own_model_stays():
    for net in (fl.WarmStart(rows=30), nn.Sequential(nn.Flatten(), nn.Linear(64, 10))):
        setting = DIGITS.changed(net=net)
        e = chosen(setting, "lora")
        assert e.net.of == setting.net and not warns_about_base(e)
    assert chosen(chosen(DIGITS, "mhr"), "lora").net == chosen(DIGITS, "lora").net


def test_no_warm_start_where_it_is_needless_or_impossible():
    assert chosen(DIGITS, "stable-rps").net.of == DIGITS.net
    regression = chosen(DIGITS.changed(task=fl.Parkinsons()), "lora")
    assert regression.net.of == DIGITS.net and warns_about_base(regression)


class Augmented(torch.utils.data.Dataset):
    def __len__(self):
        return 200

    def __getitem__(self, i):
        noise = torch.rand(4) + random.random() + np.random.rand()
        return torch.eye(4)[i % 4] + 0.1 * noise, i % 4


def test_a_warm_start_on_a_lazy_dataset_learns_and_repeats():
    e = chosen(DIGITS.changed(task=fl.from_datasets(Augmented())), "lora")
    public = plan_of(e).world.public
    first, second = (build(e.net, public, seed=0) for _ in range(2))
    torch.testing.assert_close(first.state_dict(), second.state_dict(), rtol=0, atol=0)
    assert first(torch.eye(4) + 0.15).argmax(1).tolist() == [0, 1, 2, 3]
