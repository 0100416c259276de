"""A fast path equals plain PyTorch on the whole run, also where a few trial samples show no difference."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.runs.preparation import ready

pytestmark = pytest.mark.filterwarnings("ignore:my data. X contains values up to")
SIZES, RARE = (43, 41, 22), 50   # batches of 16 leave 11, 9 and 6; no trial batch holds the rare sample


class Around(nn.Module):
    """A model that is not a chain of layers, with a function of the batch in its middle."""

    def __init__(self, function, first=None):
        super().__init__()
        self.function, self.state = function, {"calls": [0]}
        self.first, self.head = first or nn.Linear(4, 6), nn.Linear(6, 2)

    def forward(self, x):
        return self.head(self.function(self, x).sin())


def hooked(model, x):
    hidden = model.first(x)
    if hidden.requires_grad:
        hidden.register_hook(lambda gradient: gradient * (model.head.bias.abs().sum() < 1e3) * (x.amax() < 50))
    return hidden


def counting(model, x):
    model.state["calls"][0] += 1
    return model.first(x) * (2 if model.state["calls"][0] > 12 else 1)


def pooled(model, tokens):
    return model.first(tokens).mean(1)


FEATURES = {
    "one short batch": lambda m, x: m.first(x) * (2 if len(x) == 9 else 1),
    "gradient of large batches": lambda m, x: m.first(x) + (m.first(x) - m.first(x).detach()) * (len(x) > 10),
    "threshold on the batch": lambda m, x: m.first(x / (x.abs().mean() / 2).clamp(min=1)),
    "selected by the batch": lambda m, x: m.first(torch.where(x.mean() > 7.5, x / 10, x)),
    "dropout in large batches": lambda m, x: F.dropout(m.first(x), 0.5, m.training and len(x) > 12),
    "hook in forward": hooked,
    "counter in a dict": counting,
}
TOKENS = {
    "padding_idx": lambda: Around(pooled, nn.Embedding(200, 6, padding_idx=0)),
    "functional padding_idx": lambda: Around(lambda m, x: F.embedding(x, m.first.weight, 0).mean(1),
                                             nn.Embedding(200, 6)),
    "scale_grad_by_freq": lambda: Around(pooled, nn.Embedding(200, 6, scale_grad_by_freq=True)),
    "bag": lambda: Around(lambda m, x: m.first(x), nn.EmbeddingBag(200, 6, padding_idx=0)),
}


def experiment(make, tokens=False, rare=None, **changes):
    torch.manual_seed(0)
    x = torch.randint(1, 200, (sum(SIZES), 4)) if tokens else torch.randn(sum(SIZES), 4)
    x[RARE] = (0 if tokens else 100) if rare is None else rare
    y, client = torch.arange(len(x)) % 2, torch.arange(3).repeat_interleave(torch.tensor(SIZES))
    task = fl.from_arrays(x, y, client=client, test=(x[:4] + 1, y[:4]), validation=0)
    return fl.Experiment(**{"task": task, "net": make(), "local": fl.SGD(lr=0.3, epochs=1, batch=16), "rounds": 1,
                            "precision": "float64"} | changes)


def trained(e, executor=None):
    plan, executor = ready(e, executor, "cpu")
    return run(plan, e.rounds, executor=executor)[0].model


def assert_equals_plain(e):
    torch.testing.assert_close(trained(e), trained(e, fl.OneByOne(plain=True)), rtol=0, atol=1e-10)


@pytest.mark.slow
@pytest.mark.parametrize("name", FEATURES)
def test_functions_of_the_batch(name):
    assert_equals_plain(experiment(lambda: Around(FEATURES[name]), local=fl.SGD(lr=0.1, batch=16, epochs=5)))


@pytest.mark.slow
@pytest.mark.parametrize("local", [fl.SGD(lr=0.3, epochs=1, batch=16),
                                   fl.PrivateSGD(epochs=1, batch=64, noise_multiplier=0)])
@pytest.mark.parametrize("name", TOKENS)
def test_embeddings(name, local):
    assert_equals_plain(experiment(TOKENS[name], tokens=True, local=local))


def test_full_batches():
    assert_equals_plain(experiment(lambda: Around(lambda m, x: m.first(x) * (2 if len(x) > 42 else 1)),
                                   local=fl.SGD(lr=0.3, epochs=1, batch=None)))


def test_a_token_beyond_the_vocabulary_raises_as_in_plain_pytorch():
    with pytest.raises(IndexError):
        trained(experiment(lambda: Around(pooled, nn.Embedding(200, 6)), tokens=True, rare=205))


@pytest.mark.slow
@pytest.mark.parametrize("make, tokens", [
    (lambda: Around(lambda m, x: m.first(x.view(len(x), -1) / x.norm(dim=1, keepdim=True))), False),
    (lambda: Around(pooled, nn.Embedding(200, 6)), True),
    (lambda: Around(pooled, nn.Embedding(200, 6, padding_idx=0).requires_grad_(False)), True),
    (lambda: Around(lambda m, x: m.first(x.long().clamp(0, 199)).mean(1), nn.Embedding(200, 6)), False)])
def test_other_models_stay_fast(make, tokens):
    e = experiment(make, tokens)
    assert ready(e, None, "cpu")[0].world.stacks
    assert_equals_plain(e)
