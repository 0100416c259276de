"""Targets are standardised only for models that can predict them so."""

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world

X = np.random.default_rng(0).normal(size=(100, 2)).astype("float32")
Y = 1 / (1 + np.exp(X[:, 0]))


@pytest.mark.slow
@pytest.mark.parametrize("head, size, asked, scaling, warned", [
    (nn.Identity, 1e5, None, "standardised", False), (nn.Sigmoid, 1, None, "as given", False),
    (nn.Softplus, 1, None, "as given", False), (nn.ReLU, 1e5, None, "divided", False),
    (nn.Sigmoid, 1, True, "standardised", True), (nn.Sigmoid, 1e5, None, "standardised", True)])
def test_the_scaling_suits_the_head(head, size, asked, scaling, warned):
    y = size * Y
    task = fl.from_arrays(X, y, test=(X + 1, y), scale_targets=asked)
    world = cpu_world(fl.Experiment(task=task, net=nn.Sequential(nn.Linear(2, 1), head())))
    expected = {"standardised": (y - y.mean()) / y.std(), "as given": y, "divided": y / np.sqrt(np.mean(y**2))}
    assert np.allclose(world.data.test_y, expected[scaling], atol=1e-5)
    assert any("scale_targets" in notice for notice in world.notices) == warned


@pytest.mark.parametrize("local", [fl.SGD(), fl.SGD().private(epsilon=3)], ids=["plain", "private"])
@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_model_that_predicts_in_the_targets_units_starts_from_its_predictions(local, is_frozen):
    net = nn.Sequential(nn.Linear(2, 2), nn.Linear(2, 1))
    net.load_state_dict({"0.weight": torch.eye(2), "0.bias": torch.zeros(2), "1.weight": torch.tensor([[30.0, 0]]),
                         "1.bias": torch.tensor([500.0])})
    net[1].requires_grad_(not is_frozen)
    task = fl.from_arrays(X, 500 + 30 * X[:, 0])
    world = cpu_world(fl.Experiment(task=task, net=net, local=local))
    assert torch.allclose(world.net(world.data.test_x).flatten(), world.data.test_y.flatten(), atol=1e-3)
    assert (world.data.target_std == (1,)) == is_frozen and net[1].bias == 500


def test_predictions_are_in_the_units_of_the_targets(tmp_path):
    task = fl.from_arrays(X, 1e5 * Y, test=(X + 1, 1e5 * Y))
    run = fl.run(fl.Experiment(task=task, net=nn.Sequential(nn.Linear(2, 1), nn.Softplus()), rounds=1),
                 out=tmp_path / "run", progress=False)
    errors = np.asarray(run.predict(X + 1)).flatten() - 1e5 * Y
    assert np.sqrt(np.mean(errors**2)) == pytest.approx(run.history.rmse.iloc[-1], rel=1e-4)
