"""A regression's `run.model()` predicts in the target's units, and no copy of it silently does otherwise."""

import pickle

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl

X = torch.randn(60, 3, generator=torch.Generator().manual_seed(0))
Y = torch.stack([500 + 40 * X[:, 0], -3 + 0.1 * X[:, 1]], 1)


class Net(nn.Module):
    def __init__(self, ending="linear"):
        super().__init__()
        self.head, self.body, self.ending = nn.Linear(4, 2), nn.Linear(3, 4), ending

    def forward(self, x):
        hidden = self.body(x).tanh()
        y = self.head(hidden)
        return {"linear": y, "skip": y + x[:, :2], "clamp": y.clamp(-9, 9), "pair": (hidden, y + x[:, :2])}[self.ending]


def trained(net, **changes):
    task = fl.from_arrays(X, Y, test=(X + 1, Y), validation=0)
    e = fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=1)
    return fl.run(e.changed(**changes), progress=False)


@pytest.fixture(autouse=True)
def _in_a_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("ending", ["linear", "skip", "clamp", "pair"])
def test_own_module(ending):
    run = trained(Net(ending))
    model, plain = run.model(), Net(ending)
    outputs = pickle.loads(pickle.dumps(model))(X)
    assert type(model) is Net
    np.testing.assert_allclose((outputs[1] if ending == "pair" else outputs).detach(), run.predict(X), rtol=1e-5)
    if ending == "linear":
        plain.load_state_dict(model.state_dict())
        assert torch.equal(plain(X), outputs)
    else:
        with pytest.raises(RuntimeError, match="fedlab_target_scale"):
            plain.load_state_dict(model.state_dict())
    np.testing.assert_allclose(trained(model, lr=1e-9).predict(X), run.predict(X), rtol=1e-5)


def test_a_stored_personalised_model():
    run = fl.open_run(trained(fl.MLP(), distribute=fl.LocalLayers()).path)
    np.testing.assert_allclose(run.model(1)(X).detach(), run.predict(X, client=1), rtol=1e-5)
