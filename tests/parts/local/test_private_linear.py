"""Without the C kernels, the lean steps of DP-SGD equal plain PyTorch, whatever the chunk."""

from unittest.mock import patch

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.local import poisson_batches, private_linear, private_loop
from fedlab_widgets.runs.preparation import ready


@pytest.fixture(autouse=True)
def lean_steps(monkeypatch):
    monkeypatch.setenv("FEDLAB_COMPILE", "0")
    # Many batches then need a second pass, and a round has several windows of batches and of noise.
    monkeypatch.setattr(poisson_batches, "SPREAD", 0)
    monkeypatch.setattr(private_linear, "ROOM", 100)
    monkeypatch.setattr(private_linear, "NOISE_VALUES", 1200)
    with patch.object(private_loop, "linear_steps", wraps=private_linear.linear_steps) as spy:
        yield spy


def experiment(loss=None, outputs=2, bias=True, **local):
    torch.manual_seed(0)
    *clients, test = (TensorDataset(torch.randn(n, 5), torch.arange(n) % 2) for n in (13, 30, 3, 9, 12))
    net = nn.Sequential(nn.Linear(5, 7, bias), nn.Tanh(), nn.Linear(7, 3), nn.ReLU(), nn.Linear(3, outputs))
    settings = {"lr": 0.1, "epochs": 1, "batch": 4, "clip": 0.8, "noise_multiplier": 1.0, "secret_noise": False}
    return fl.Experiment(
        task=fl.from_datasets(clients, test=test, validation=0, loss=loss),
        net=net,
        local=fl.PrivateSGD(**settings | local),
    )


def one_round(e, executor=None):
    plan, executor = ready(e, executor, "cpu")
    state, (*_, ended) = run_round(plan, begin(plan), executor, lambda: False)
    return state.model, ended.train_loss


@pytest.mark.parametrize(
    ("settings", "is_lean"),
    [
        ({}, True),
        ({"loss": nn.CrossEntropyLoss(torch.tensor([1.0, 3.0]))}, True),
        ({"loss": nn.BCEWithLogitsLoss(pos_weight=torch.tensor([3.0])), "outputs": 1}, True),
        ({"bias": False}, False),
        ({"momentum": 0.5}, False),
        ({"correct": [fl.Proximal(mu=1)]}, False),
    ],
)
def test_a_round_equals_plain_pytorch(lean_steps, settings, is_lean):
    e = experiment(**settings).changed(precision="float64")
    expected = one_round(e, fl.OneByOne(plain=True))
    assert not lean_steps.called
    torch.testing.assert_close(one_round(e), expected, rtol=0, atol=1e-11)
    assert lean_steps.called == is_lean


def test_the_chunk_changes_no_bit():
    e = experiment()
    torch.testing.assert_close(one_round(e, fl.Stacked(chunk=2)), one_round(e, fl.Stacked(chunk=4)), rtol=0, atol=0)


def test_secret_noise_differs_between_runs_with_the_same_batches(lean_steps):
    e = experiment(secret_noise=True, batch=30)
    assert not torch.allclose(one_round(e)[0], one_round(e)[0], atol=1e-4)
    assert lean_steps.called
