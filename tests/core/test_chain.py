"""The explicit pass equals autograd for every kind of layer, stacked or alone, and tracing leaves the rest to it."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.fast.tracing import trace
from fedlab_widgets.core.layout import Layout

NETS = {
    "mlp": lambda: [
        nn.Flatten(),
        nn.Linear(100, 17, bias=False),
        nn.Tanh(),
        nn.Linear(17, 4),
        nn.ReLU(),
        nn.Linear(4, 3),
    ],
    "functions": lambda: [nn.Flatten(), nn.Linear(100, 5), nn.GELU(), nn.Linear(5, 3), nn.LogSoftmax(1)],
    "single logit": lambda: [nn.Flatten(), nn.Linear(100, 5), nn.Sigmoid(), nn.Linear(5, 1)],
    "digits": lambda: [
        nn.Conv2d(1, 3, 5, padding=2),
        nn.ReLU(),
        nn.MaxPool2d(2),
        nn.Conv2d(3, 4, 3),
        nn.Tanh(),
        nn.MaxPool2d((2, 1)),
        nn.Flatten(),
        nn.Linear(12, 3),
    ],
    "groups": lambda: [
        nn.MaxPool2d(2),
        nn.Conv2d(1, 4, 3, stride=2, bias=False),
        nn.Conv2d(4, 4, 2, groups=2, padding=1),
        nn.ReLU(),
        nn.Flatten(),
        nn.Linear(36, 3, bias=False),
    ],
    "other pools": lambda: [
        nn.Conv2d(1, 2, 3, padding="same", dilation=2),
        nn.ELU(),
        nn.MaxPool2d(3, 2),
        nn.AvgPool2d(2),
        nn.Flatten(),
        nn.Linear(8, 3),
    ],
    "no last layer": lambda: [nn.Conv2d(1, 3, 10), nn.Flatten()],
}


def made(*modules):
    net = nn.Sequential(*modules).double()
    layout = Layout.of(net)
    return net, layout, trace(net, layout, torch.zeros(1, 1, 10, 10).double())


def by_autograd(net, layout, w, x, y):
    """The outputs [B, K], and each sample's loss [B] and gradient [B, P] with a penalty."""
    w = w.clone().requires_grad_()
    outputs = torch.func.functional_call(net, layout.views(w), (x,))
    if outputs.shape[1] == 1:
        losses = F.binary_cross_entropy_with_logits(outputs[:, 0], y.double(), reduction="none")
    else:
        losses = F.cross_entropy(outputs, y, reduction="none")
    gradients = [torch.autograd.grad(each, w, retain_graph=True)[0] for each in losses + outputs.square().sum(1)]
    return outputs.detach(), losses.detach(), torch.stack(gradients)


@pytest.mark.parametrize("clients", [1, 3])
@pytest.mark.parametrize("name", NETS)
def test_outputs_steps_and_clipped_sums_are_those_of_autograd(name, clients):
    torch.manual_seed(0)
    net, layout, chain = made(*NETS[name]())
    w = layout.real.put(torch.randn(clients, layout.real.width).double() / 5)
    x, y = torch.randn(clients, 4, 1, 10, 10).double().relu(), torch.randint(2, (clients, 4))  # pools have ties
    share = torch.rand(clients, 4).double().index_fill(1, torch.tensor(2), 0)
    outputs, losses, each = map(
        torch.stack, zip(*(by_autograd(net, layout, *its) for its in zip(w, x, y, strict=True)), strict=True)
    )
    each, close = each * share[..., None], {"rtol": 0, "atol": 1e-12}
    torch.testing.assert_close(chain.outputs(layout.views(w), x), outputs, **close)

    stepped, total = w.clone(), torch.zeros_like(w)
    own = chain.tensors(layout.views(stepped))
    gradient = chain.gradient(own, x, y, share, penalty=lambda out: out.square().sum(2) * share)
    torch.testing.assert_close(gradient.losses, (losses * share).sum(1), **close)

    norms, weights = each.norm(dim=2), torch.rand_like(share)
    clip = float(norms[norms > 0].mean())
    gradient.add_clipped(chain.tensors(layout.views(total)), clip, weights)
    torch.testing.assert_close(total, (each * (weights * (clip / norms).clamp(max=1))[..., None]).sum(1), **close)

    gradient.add_to(own, -0.1)
    torch.testing.assert_close(stepped, w - 0.1 * each.sum(1), **close)


def test_frozen_layers_get_no_gradient():
    _, layout, chain = made(*NETS["mlp"]())
    w, x, y = torch.randn(2, layout.total).double(), torch.randn(2, 4, 100).double(), torch.randint(3, (2, 4))

    def gradient(chain):
        g = torch.zeros_like(w)
        chain.gradient(chain.tensors(layout.views(w)), x, y, torch.ones(2, 4)).add_to(chain.tensors(layout.views(g)))
        return g

    def free(*patterns):
        columns = layout.columns(patterns)
        return columns.put(torch.ones(columns.width))

    for patterns in (["1.*"], ["3.*"], ["1.*", "5.*"]):
        assert gradient(chain.training_only(layout, free(*patterns))).equal(gradient(chain) * free(*patterns))
    assert chain.training_only(layout, free("*.bias")) is None


@pytest.mark.parametrize(
    "modules",
    [
        [nn.Conv2d(1, 2, 3), nn.GroupNorm(1, 2), nn.Flatten(), nn.Linear(128, 3)],
        [nn.Conv2d(1, 2, 2, padding="same"), nn.Flatten(), nn.Linear(200, 3)],
        [nn.Conv2d(1, 2, 3, padding=1, padding_mode="reflect"), nn.Flatten(), nn.Linear(200, 3)],
        [nn.Linear(10, 2), nn.Flatten(), nn.Linear(20, 3)],
    ],
    ids=["norm", "uneven padding", "reflection", "linear on the last axis"],
)
def test_other_nets_are_left_to_autograd(modules):
    assert made(*modules)[2] is None


def test_shared_and_frozen_weights_are_left_to_autograd():
    frozen, shared = nn.Conv2d(1, 2, 3).requires_grad_(False), nn.Linear(100, 100)
    assert made(frozen, nn.Flatten(), nn.Linear(128, 3))[2] is None
    assert made(nn.Flatten(), shared, shared)[2] is None


def test_a_way_that_does_not_fit_is_refused():
    net = nn.Sequential(nn.Flatten(), nn.LayerNorm(64), nn.Linear(64, 10))
    e = fl.Experiment(task=fl.Digits(), net=net, partition=fl.IID(clients=2), rounds=1)
    with pytest.raises(fl.BadInput, match="way = 'fused' does not support this model"):
        next(fl.stream(e, executor=fl.Stacked(way="fused")))
    with pytest.raises(fl.BadInput, match="way = 'quick' is not allowed"):
        fl.Stacked(way="quick")
    with pytest.raises(fl.BadInput, match="workers = 0 is not allowed"):
        fl.OneByOne(workers=0)


@pytest.mark.parametrize("net", [fl.MLP(), fl.CNN()], ids=["mlp", "cnn"])
def test_the_path_is_recorded(net):
    settings = next(fl.stream(fl.Experiment(task=fl.Digits(), net=net, partition=fl.IID(clients=2), rounds=1))).settings
    assert settings["path"] == "fused" and settings["chunk"] > 1
