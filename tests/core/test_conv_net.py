"""Nets of convolutions by hand: what autograd would say, a step in place, and which nets are left to autograd."""

import pytest
import torch
from torch import nn

from fedlab_widgets.core.fast.tracing import trace
from fedlab_widgets.core.layout import Layout

CPU = torch.device("cpu")
NETS = {
    "digits": [nn.Conv2d(1, 3, 5, padding=2), nn.ReLU(), nn.MaxPool2d(2), nn.Conv2d(3, 4, 3), nn.Tanh(),
               nn.MaxPool2d((2, 1)), nn.Flatten(), nn.Linear(12, 6), nn.Sigmoid(), nn.Linear(6, 3)],
    "odd": [nn.MaxPool2d(2), nn.Conv2d(1, 4, 3, stride=2, dilation=1, bias=False), nn.Conv2d(4, 4, 2, groups=2,
            padding=1), nn.ReLU(), nn.Flatten(), nn.Linear(36, 3, bias=False)],
    "same": [nn.Conv2d(1, 2, 3, padding="same"), nn.Flatten(), nn.Linear(200, 3)],
    "pools that overlap": [nn.Conv2d(1, 2, 3), nn.ReLU(), nn.MaxPool2d(3, 2), nn.Flatten(), nn.Linear(18, 3)],
    "no convolution": [nn.Flatten(), nn.Linear(100, 3)],
    "no last layer": [nn.Conv2d(1, 3, 10), nn.Flatten()],
}


def made(*modules):
    net = nn.Sequential(*modules).double()
    layout = Layout.of(net)
    return net, layout, trace(net, layout, torch.zeros(1, 1, 10, 10).double())


@pytest.mark.slow
@pytest.mark.parametrize("name", NETS)
def test_gradient_is_that_of_autograd(name):
    torch.manual_seed(0)
    net, layout, by_hand = made(*NETS[name])
    w = layout.flatten(net, torch.float64, CPU)
    x, y = torch.randn(5, 1, 10, 10).double().relu(), torch.randint(0, 3, (5,))   # plateaus: pools have ties there
    share = torch.tensor([0.25, 0.25, 0.25, 0.25, 0.0]).double()                    # the last row counts for nothing
    row = w.clone().requires_grad_()
    outputs = torch.func.functional_call(net, layout.views(row), (x,))
    loss = nn.functional.cross_entropy(outputs[:4], y[:4])
    penalised, = torch.autograd.grad(loss + outputs.square().sum(), row)
    g = torch.zeros_like(w)
    losses = by_hand.add(layout.views(w), layout.views(g), x, y, share, 1.0, lambda out: out.square().sum((1, 2)))
    assert float((g - penalised).abs().max()) < 1e-13 * float(penalised.abs().max())
    assert losses.tolist() == pytest.approx([loss.item()], abs=1e-14)
    assert torch.allclose(by_hand.forward(layout.views(w), x), outputs, rtol=0, atol=1e-13)


def test_a_step_in_place_is_the_gradient_of_where_it_began():
    torch.manual_seed(0)
    net, layout, by_hand = made(*NETS["digits"])
    w = layout.flatten(net, torch.float64, CPU)
    x, y, share = torch.randn(4, 1, 10, 10).double(), torch.randint(0, 3, (4,)), torch.full((4,), 0.25).double()
    g, stepped = torch.zeros_like(w), w.clone()
    by_hand.add(layout.views(w), layout.views(g), x, y, share, 1.0)
    by_hand.add(layout.views(stepped), layout.views(stepped), x, y, share, -0.1)
    assert torch.allclose(stepped, w - 0.1 * g, rtol=0, atol=1e-15) and bool(g.any())


@pytest.mark.parametrize("modules", [
    [nn.Conv2d(1, 2, 3), nn.GroupNorm(1, 2), nn.Flatten(), nn.Linear(128, 3)],
    [nn.Conv2d(1, 2, 2, padding="same"), nn.Flatten(), nn.Linear(200, 3)],
    [nn.Conv2d(1, 2, 3, padding=1, padding_mode="reflect"), nn.Flatten(), nn.Linear(200, 3)],
    [nn.Linear(10, 2), nn.Flatten(), nn.Linear(20, 3)],
], ids=["norm", "uneven padding", "reflection", "linear on the last axis"])
def test_other_nets_are_left_to_autograd(modules):
    assert made(*modules)[2] is None


def test_shared_and_frozen_weights_are_left_to_autograd():
    frozen = nn.Conv2d(1, 2, 3).requires_grad_(False)
    assert made(frozen, nn.Flatten(), nn.Linear(128, 3))[2] is None
