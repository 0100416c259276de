"""Class weights and `pos_weight` on the fast paths equal plain PyTorch."""

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.runs.preparation import ready

X = np.random.default_rng(0).normal(size=(330, 1, 4, 4))
Y = (X[:, 0, 0, 0] > 0.7).astype(int)
WEIGHTS = torch.tensor([0.3, 4.0])
CLASSES, POSITIVE = nn.CrossEntropyLoss(WEIGHTS), nn.BCEWithLogitsLoss(pos_weight=WEIGHTS[1])


class Squeeze(nn.Module):
    def forward(self, x):
        return x.squeeze(-1)


def mlp(outputs, dropout=0.0, last=nn.Identity):
    return lambda: nn.Sequential(nn.Flatten(), nn.Linear(16, 8), nn.ReLU(), nn.Dropout(dropout), nn.Linear(8, outputs),
                                 last())


def cnn(outputs):
    return lambda: nn.Sequential(nn.Conv2d(1, 2, 3), nn.ReLU(), nn.Flatten(), nn.Linear(8, outputs))


def experiment(loss, net, **settings):
    task = fl.from_arrays(X, Y, group=np.arange(330) % 2, client=np.digitize(range(330), [30, 250]), loss=loss)
    return fl.Experiment(task=task, net=net, precision="float64", rounds=2, **settings)


@pytest.mark.slow
@pytest.mark.parametrize(("loss", "net", "settings", "fast"), [
    (CLASSES, mlp(2), {"local": fl.SGD(momentum=0.9, weight_decay=0.01)}, True),
    (CLASSES, mlp(2, 0.3), {"local": fl.Adam()}, True),
    (nn.NLLLoss(WEIGHTS), mlp(2, last=lambda: nn.LogSoftmax(1)), {}, True),
    (POSITIVE, mlp(1, last=Squeeze), {"local": fl.SGD(batch=None)}, True),
    (POSITIVE, cnn(1), {"local": fl.Adam()}, True),
    (nn.CrossEntropyLoss(WEIGHTS, label_smoothing=0.1), mlp(2), {}, False),
    (nn.CrossEntropyLoss(torch.tensor([1.0, 0.0])), mlp(2, 0.3), {}, False),
    (CLASSES, mlp(2), {"attack": fl.LabelFlip(malicious=0.4)}, False),
    pytest.param(CLASSES, mlp(2), {"method": fl.SCAFFOLD()}, True, marks=pytest.mark.release),
    pytest.param(None, mlp(1), {}, True, marks=pytest.mark.release),
    pytest.param(CLASSES, mlp(2), {"method": fl.FedRep()}, False, marks=pytest.mark.release),
])
def test_equals_plain_pytorch(loss, net, settings, fast):
    e, found = experiment(loss, net, **settings), []
    for plain in (False, True):
        plan, executor = ready(e, fl.OneByOne(plain=True) if plain else None, "cpu")
        assert (plan.world.weighted_passes is not None) == (fast and not plain)
        state, events = toy.run(plan, 2, executor=executor)
        tables = measure(plan, state)
        found.append((state.model, events[-1]["train_loss"], tables.counts, tables.losses))
    torch.testing.assert_close(*found, rtol=1e-10, atol=1e-12)


def test_needs_no_autograd(monkeypatch):
    e = experiment(CLASSES, mlp(2))
    plan, executor = ready(e, None, "cpu")
    monkeypatch.delattr(torch.Tensor, "backward")
    assert executor.chunk > 1 and toy.run(plan, 1, executor=executor)[0].round == 1
