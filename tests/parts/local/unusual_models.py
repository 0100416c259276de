"""Small models with two outputs, for 8 features or for 5 tokens below 7."""

import random

import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint


class Around(nn.Module):
    """Two linear layers around `function(model, hidden)`."""

    def __init__(self, function, **members):
        super().__init__()
        self.body = nn.Linear(8, 8)
        self.head = nn.Linear(8, 2)
        self.function = function
        for name, member in members.items():
            setattr(self, name, member)

    def forward(self, x):
        return self.head(self.function(self, self.body(x).tanh()))


class Text(nn.Module):
    def __init__(self, encoder=None, width=4, tied=False, **options):
        super().__init__()
        self.embedding = nn.Embedding(7, 4, **options)
        self.encoder = encoder or nn.Identity()
        self.head = nn.Linear(width, 7)
        if tied:
            self.head.weight = self.embedding.weight

    def forward(self, x):
        encoded = self.encoder(self.embedding(x))
        if isinstance(encoded, tuple):
            encoded = encoded[0] + encoded[1][-1].mean()
        return self.head(encoded.mean(1))[:, :2]


class Reversed(torch.autograd.Function):
    @staticmethod
    def forward(context, x):
        return x.clone()

    @staticmethod
    def backward(context, error):
        return -error


def mlp(*hidden):
    return nn.Sequential(nn.Linear(8, 6), *hidden, nn.Linear(6, 2))


def convolution(shape, layer, features):
    hidden = nn.ReLU(inplace=True), nn.GroupNorm(1, 4), nn.Flatten()
    return nn.Sequential(nn.Unflatten(1, shape), layer, *hidden, nn.Linear(features, 2))


def partly_frozen():
    model = mlp(nn.GELU())
    model[0].bias.requires_grad_(False)
    model[2].weight.requires_grad_(False)
    return model


def with_weight_hook():
    model = mlp(nn.GELU())
    model[0].weight.register_hook(lambda gradient: gradient.clamp(-0.01, 0.01))
    return model


def with_gradient_hook(model, hidden):
    if hidden.requires_grad:
        hidden.register_hook(torch.neg)
    return hidden


def with_constant_pass(model, hidden):
    with torch.no_grad():
        constant = model.body(hidden) + model.body.bias
    return hidden * constant + model.body.bias


def remembering(model, hidden):
    model.history.append(hidden.detach().mean(0))
    return hidden + model.history[0]


def accumulating(model, hidden):
    model.total += hidden.detach().mean(0)
    return hidden + model.total.to(hidden)


def zeroing(model, hidden):
    with torch.no_grad():
        model.head.weight[0].zero_()
    return hidden + model.head.weight[1]


def catching(model, hidden):
    try:
        return hidden * hidden.max().item()
    except RuntimeError:
        return hidden


VECTORISED = {
    "gelu": lambda: mlp(nn.GELU(), nn.Softsign()),
    "norms": lambda: mlp(nn.GroupNorm(2, 6), nn.PReLU(), nn.LayerNorm(6)),
    "in place": lambda: nn.Sequential(nn.ELU(inplace=True), mlp(nn.ELU(inplace=True))),
    "frozen": partly_frozen,
    "unused": lambda: Around(lambda model, h: h.sin(), spare=nn.Linear(2, 2)),
    "reused": lambda: Around(lambda model, h: model.body(h) @ model.body.weight),
    "scalar": lambda: Around(lambda model, h: h * model.scale, scale=nn.Parameter(torch.tensor(2.0))),
    "no_grad": lambda: Around(with_constant_pass),
    "batch statistic": lambda: Around(lambda model, h: h + h.mean(0)),
    "list attribute": lambda: Around(remembering, history=[]),
    "weight norm": lambda: mlp(nn.utils.parametrizations.weight_norm(nn.Linear(6, 6))),
    "conv1d": lambda: convolution((2, 4), nn.Conv1d(2, 4, 3), 8),
    "conv2d": lambda: convolution((2, 2, 2), nn.Conv2d(2, 4, (2, 3), (1, 2), 2, (2, 1), groups=2), 32),
    "same padding": lambda: convolution((2, 2, 2), nn.Conv2d(2, 4, 3, padding="same"), 16),
    "padding_idx": lambda: Text(padding_idx=0),
    "tied": lambda: Text(tied=True),
    "lstm": lambda: Text(nn.LSTM(4, 5, 2, batch_first=True, bidirectional=True, proj_size=3), 6),
    "gru": lambda: Text(nn.GRU(4, 4, batch_first=True)),
    "rnn": lambda: Text(nn.RNN(4, 4, bias=False)),
    "transformer": lambda: Text(nn.TransformerEncoderLayer(4, 2, 8, 0.0, batch_first=True)),
}
LOOPED = {
    "branch": lambda: Around(lambda model, h: h if h.sum() > 0 else -h),
    "changed weight": lambda: Around(zeroing),
    "caught error": lambda: Around(catching),
    "custom function": lambda: Around(lambda model, h: Reversed.apply(h)),
    "checkpoint": lambda: Around(lambda model, h: checkpoint(model.body, h, use_reentrant=False)),
    "reentrant": lambda: Around(lambda model, h: checkpoint(model.body, h, use_reentrant=True)),
    "gradient hook": lambda: Around(with_gradient_hook),
    "weight hook": with_weight_hook,
    "tensor attribute": lambda: Around(accumulating, total=torch.zeros(8)),
    "python's random": lambda: Around(lambda model, h: F.gelu(h) + 0 * random.random()),
    "script": lambda: mlp(torch.jit._script.script(nn.Linear(6, 6))),  # public before torch 2.16
    "max_norm": lambda: Text(tied=True, max_norm=0.5),
    "frequencies": lambda: Text(scale_grad_by_freq=True),
}
