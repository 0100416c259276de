"""cuDNN has no gradient of a recurrent layer in eval mode; runs compute it all the same."""

from copy import deepcopy

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl

pytestmark = pytest.mark.slow


class Recurrent(nn.Module):
    def __init__(self, kind):
        super().__init__()
        self.embed, self.head = nn.Linear(2, 3), nn.Linear(3, 2)
        self.frozen = kind(3, 3, 2, batch_first=True, dropout=0.5).requires_grad_(False).eval()
        self.trained = kind(3, 3, batch_first=True)

    def forward(self, x):
        return self.head(self.trained(self.frozen(self.embed(x))[0])[0][:, -1])


@pytest.mark.parametrize("kind", [nn.LSTM, nn.GRU, nn.RNN])
def test_the_stand_in_refuses(gpu, kind):
    with gpu(), pytest.raises(RuntimeError, match="training mode"):
        kind(2, 2).to("cuda").eval()(torch.ones(3, 1, 2, device="cuda"))[0].sum().backward()


def test_gradients_in_eval_mode_equal_the_cpus(gpu, tmp_path):
    def gradient(model, loader, client):
        model = deepcopy(model)
        client.loss(model, *next(iter(loader))).backward()
        assert not model.frozen.training and model.frozen.dropout == 0.5
        return model.embed.weight.grad

    class Asks(fl.Method):
        def after(self, server, replies):
            server.model(server.blank).sum().backward()
            server.model.embed.weight.data -= sum(server.ask(gradient))

    x = np.random.default_rng(0).normal(size=(30, 3, 2))
    e = fl.Experiment(task=fl.from_arrays(x, np.arange(30) % 2), partition=fl.IID(clients=2), net=Recurrent(nn.LSTM),
                      method=Asks(), rounds=1)
    expected = fl.run(e, tmp_path / "cpu", device="cpu").tensor("model")
    with gpu():
        run = fl.run(e, tmp_path / "gpu", device="cuda")
    torch.testing.assert_close(run.tensor("model"), expected)
