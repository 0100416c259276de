"""Variations on an MLP, a LeNet, a ResNet, an LSTM and Opacus's CNN, with the way that each must be run."""

import random

import torch
from torch import nn
from torch.nn import functional as F

from .architectures import Model, edited

SHAPE = (1, 8, 8)


def mlp(forward, **layers):
    return Model(forward, **{"a": nn.Linear(64, 9), "b": nn.Linear(9, 9), "c": nn.Linear(9, 3)} | layers)


def dropped(m, x):
    x = F.dropout(F.relu(m.a(x.view(x.size(0), -1))), 0.3, m.training)
    return m.c(F.dropout(torch.relu(m.b(x)), 0.5, training=m.training))


def around(middle):
    """An MLP with dropout and `middle(model, x)` before its last layer."""
    return mlp(lambda m, x: m.c(middle(m, m.b(m.drop(m.a(x.flatten(1)).relu())))), drop=nn.Dropout(0.2))


def lenet(forward, **layers):
    return Model(forward, **{"one": nn.Conv2d(1, 3, 3, padding=1), "two": nn.Conv2d(3, 4, 3, padding=1),
                             "head": nn.Linear(16, 3), "drop": nn.Dropout(0.4)} | layers)


def pooled(m, x):
    x = F.max_pool2d(F.relu(m.two(F.max_pool2d(F.relu(m.one(x)), (2, 2)))), 2)
    return m.head(m.drop(x.view(-1, x.shape[1] * x.shape[2] * x.shape[3])))


def classic(m, x):
    x = F.relu(F.max_pool2d(m.drop(m.two(F.relu(F.max_pool2d(m.one(x), 2)))), 2))
    return F.log_softmax(m.head(torch.flatten(x, 1)), dim=1)


def strided(m, x, width=4):
    x = F.max_pool2d(F.relu(m.two(F.max_pool2d(F.relu(m.one(x)), 2, 1))), 2, 1)
    return m.head(x.view(-1, width))


def opacus(forward=strided, **layers):
    return Model(forward, **{"one": nn.Conv2d(1, 2, 4, 2, 2), "two": nn.Conv2d(2, 4, 2, 2),
                             "head": nn.Linear(4, 3)} | layers)


def resnet(end=lambda m, x: x.mean((2, 3)), inputs=4):
    def forward(m, x):
        x = F.relu(m.norm(m.stem(x)))
        return m.head(end(m, F.relu(x + m.after(m.conv(x)))))

    return Model(forward, stem=nn.Conv2d(1, 4, 3, 2), norm=nn.BatchNorm2d(4), conv=nn.Conv2d(4, 4, 3, padding=1),
                 after=nn.BatchNorm2d(4), head=nn.Linear(inputs, 3))


def lstm(end=lambda m, out, hidden: out[:, -1], **options):
    def forward(m, x):
        out, (hidden, _) = m.rnn(x[:, 0])
        return m.head(end(m, out, hidden))

    return Model(forward, rnn=nn.LSTM(8, 8, 2, batch_first=True, **options), head=nn.Linear(8, 3))


def hooked(model, name):
    return edited(model, lambda m: getattr(m, name).register_forward_hook(lambda _, inputs, out: out.clamp(max=9)))


def frozen(model, name):
    return edited(model, lambda m: getattr(m, name).requires_grad_(False))


def swallowing(m, x):
    try:
        return x / 2 if x.max() > 1.5 else x
    except Exception:
        return x


def renormalising(m, x):
    m.c.weight.data.clamp_(-0.4, 0.4)
    return x


class Reverse(torch.autograd.Function):
    forward = staticmethod(lambda ctx, x: x)
    backward = staticmethod(lambda ctx, d: -d)


# name: (how it is run, model)
RELATIVES = {
    "mlp": ("fused", lambda: mlp(lambda m, x: m.c(m.b(F.relu(m.a(x.reshape(-1, 64)), inplace=True)).tanh()))),
    "mlp, log-softmax": ("fused", lambda: mlp(lambda m, x: m.c(m.b(m.a(x.flatten(1)).relu())).log_softmax(-1))),
    "mlp, dropout": ("traced", lambda: mlp(dropped)),
    "mlp, one dropout rate": ("traced", lambda: around(lambda m, x: m.drop(x.relu()))),
    "mlp, dropout on inputs and before relu": ("traced", lambda: nn.Sequential(
        nn.Flatten(), nn.Dropout(0.1), nn.Linear(64, 9, bias=False), nn.Dropout(), nn.ReLU(), nn.Linear(9, 3))),
    "mlp, dropout after tanh": ("traced", lambda: around(lambda m, x: m.drop(x.tanh()))),
    "mlp, dropout before sigmoid": ("traced", lambda: around(lambda m, x: m.drop(x).sigmoid())),
    "mlp, gelu": ("traced", lambda: around(lambda m, x: F.gelu(x, approximate="tanh"))),
    "mlp, dropout in eval mode": ("plain", lambda: around(lambda m, x: F.dropout(x))),
    "mlp, relu in eval mode": ("plain", lambda: around(lambda m, x: x if m.training else x.relu())),
    "mlp, hook": ("plain", lambda: hooked(mlp(dropped), "b")),
    "mlp, branch on values": ("plain", lambda: around(lambda m, x: x.relu() if x.max() > 9 else x)),
    "mlp, branch in a try block": ("plain", lambda: around(swallowing)),
    "mlp, branch on the batch size": ("plain", lambda: around(lambda m, x: x.relu() if x.size(0) == 8 else x)),
    "mlp, branch on len": ("plain", lambda: around(lambda m, x: x.relu() if len(x) > 5 else x)),
    "mlp, branch on weights": ("plain", lambda: around(lambda m, x: x.relu() if m.c.weight.norm() > 9 else x)),
    "mlp, branch on a coin": ("plain", lambda: around(lambda m, x: x.relu() if random.random() > 0.9 else x)),
    "mlp, weights changed in forward": ("plain", lambda: around(renormalising)),
    "mlp, custom backward": ("plain", lambda: around(lambda m, x: Reverse.apply(x))),
    "mlp, skip connection": ("plain", lambda: around(lambda m, x: x + x.relu())),
    "mlp, layer used twice": ("plain", lambda: around(lambda m, x: m.b(x))),
    "mlp, frozen layer": ("plain", lambda: frozen(mlp(dropped), "a")),
    "lenet": ("traced", lambda: lenet(pooled)),
    "lenet, channel dropout": ("traced", lambda: lenet(classic, drop=nn.Dropout2d(0.4))),
    "lenet, dropout on feature maps": ("traced", lambda: lenet(classic)),
    "lenet, average pools": ("traced", lambda: lenet(lambda m, x: m.head(m.drop(F.adaptive_avg_pool2d(
        F.leaky_relu(m.two(F.avg_pool2d(m.one(x).tanh(), 2)), 0.1, True), 2).flatten(1))))),
    "lenet, no dropout": ("conv", lambda: lenet(classic, drop=nn.Identity())),
    "lenet, hook": ("plain", lambda: hooked(lenet(pooled), "one")),
    "lenet, branch on values": ("plain", lambda: lenet(lambda m, x: pooled(m, x / 2 if x.max() > 3 else x))),
    "lenet, flipped in train mode": ("channels last", lambda: lenet(
        lambda m, x: pooled(m, x.flip(3) if m.training else x))),
    "lenet, frozen layer": ("channels last", lambda: frozen(lenet(pooled), "one")),
    "resnet": ("channels last", resnet),
    "resnet, train mode only": ("channels last", lambda: resnet(lambda m, x: x.mean((2, 3)) * (1 + m.training))),
    "resnet, frozen stem": ("channels last", lambda: frozen(resnet(), "stem")),
    "resnet, layer used twice": ("channels last", lambda: resnet(lambda m, x: m.conv(x).mean((2, 3)))),
    "resnet, view": ("channels last", lambda: resnet(lambda m, x: x.view(-1, 36), 36)),
    "resnet, view in eval mode": ("channels last", lambda: resnet(
        lambda m, x: x.flatten(1) if m.training else x.view(-1, 36), 36)),
    "resnet, writing through a view": ("plain", lambda: resnet(
        lambda m, x: (y := 1 * x, y.view(-1, 36).mul_(2))[0].flatten(1), 36)),
    "resnet, view in a rare branch": ("plain", lambda: resnet(
        lambda m, x: x.view(-1, 36) if x.max() > 9 else x.flatten(1), 36)),
    "resnet, hook": ("plain", lambda: hooked(resnet(), "conv")),
    "lstm": ("plain", lambda: lstm(dropout=0.2)),
    "lstm, hidden state": ("plain", lambda: lstm(lambda m, out, hidden: F.dropout(hidden[-1], 0.2, m.training))),
    "lstm, hook": ("plain", lambda: hooked(lstm(), "head")),
    "lstm, branch on values": ("plain", lambda: lstm(lambda m, out, _: out[:, -1 if out.max() > 0.2 else 0])),
    "lstm, frozen": ("plain", lambda: frozen(lstm(dropout=0.2), "rnn")),
}
PRIVATE = {
    "opacus": ("traced", lambda: opacus(lambda m, x: strided(m, x, 8), two=nn.Conv2d(2, 2, 2), head=nn.Linear(8, 3))),
    "opacus, flatten": ("conv", lambda: nn.Sequential(
        nn.Conv2d(1, 4, (3, 2), (2, 1), (1, 0)), nn.Tanh(), nn.Conv2d(4, 6, 2, dilation=2, groups=2, bias=False),
        nn.ReLU(), nn.MaxPool2d(2, 1), nn.Flatten(), nn.Linear(24, 3))),
    "opacus, dropout": ("traced", lambda: lenet(lambda m, x: classic(m, F.dropout(x, 0.2, m.training)),
                                                drop=nn.Dropout2d(0.4))),
    "opacus, mlp with dropout": ("traced", lambda: mlp(dropped)),
    "opacus, group norm": ("vmap", lambda: opacus(two=nn.Sequential(nn.Conv2d(2, 4, 2, 2), nn.GroupNorm(2, 4)))),
    "opacus, hook": ("plain", lambda: hooked(opacus(), "one")),
    "opacus, branch on values": ("plain", lambda: opacus(lambda m, x: strided(m, x / 2 if x.max() > 2.5 else x))),
    "opacus, centred on the batch": ("channels last", lambda: opacus(lambda m, x: strided(m, x - x.mean(0) / 2))),
    "opacus, layer used twice": ("plain", lambda: around(lambda m, x: m.b(x))),
    "opacus, frozen layer": ("vmap", lambda: frozen(opacus(), "one")),
}
