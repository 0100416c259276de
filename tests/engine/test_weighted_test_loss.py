"""With class weights, the test loss is PyTorch's on the whole set, however that is divided into batches."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl

X = torch.randn(700, 1, 24, 24, generator=torch.Generator().manual_seed(0))
Y = torch.cat([torch.arange(100) % 3, torch.tensor([0, 1, 2]).repeat_interleave(torch.tensor([500, 60, 40]))])
WEIGHTS = torch.tensor([1.0, 20.0, 5.0])


@pytest.mark.parametrize(
    "options, metrics",
    [
        ({"weight": WEIGHTS}, ["accuracy"]),
        ({"weight": WEIGHTS, "label_smoothing": 0.1}, ["loss"]),
        ({"weight": WEIGHTS * torch.tensor([1, 1, 0])}, ["f1_macro"]),
    ],
)
def test_a_test_set_that_is_ordered_by_class(options, metrics, tmp_path):
    loss, group = nn.CrossEntropyLoss(**options), ["a", "b"] * 350
    task = fl.from_arrays(X, Y, sensitive=group, test=torch.arange(700) >= 100, loss=loss, metrics=metrics)
    net = nn.Sequential(nn.Conv2d(1, 8, 3), nn.ReLU(), nn.MaxPool2d(11), nn.Flatten(), nn.Linear(32, 3))
    run = fl.run(fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=1), tmp_path / "run")
    expected = pytest.approx(loss(run.model()(X[100:]), Y[100:]).item(), rel=1e-5)
    assert run.reported["loss"] == expected and run.evaluate(X[100:], Y[100:])["loss"] == expected
