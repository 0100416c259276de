"""A net whose weights have factors: by hand, cut to zero for good, and the same net as long as all factors are 1."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl


def test_a_factor_scales_its_weight_and_small_ones_are_none():
    """2 x 0.5 x 3 + 4 x 0.05 x 1 + 1 x 1: the second factor is below 0.1, so 3 + 0 + 1; nothing learns behind it."""
    net = fl.SoftMask(of=fl.Logistic(), cut=0.1).build(torch.Size([2]), 1)
    layer = next(m for m in net.modules() if isinstance(m, nn.Linear))
    with torch.no_grad():
        layer.weight[:], layer.bias[:] = torch.tensor([[2.0, 4.0]]), 1
        net.mask[0][:] = torch.tensor([[0.5, 0.05]])
    out = net(torch.tensor([[3.0, 1.0]]))
    out.sum().backward()
    assert out.tolist() == [[4.0]]
    assert layer.weight.grad.tolist() == [[1.5, 0]] and net.mask[0].grad.tolist() == [[6, 0]]


def test_at_first_it_is_the_net_itself():
    torch.manual_seed(1)
    masked = fl.SoftMask(of=fl.MLP(hidden=(4,))).build(torch.Size([3]), 2)
    torch.manual_seed(1)
    plain, x = fl.MLP(hidden=(4,)).build(torch.Size([3]), 2), torch.ones(5, 3)
    assert torch.equal(masked(x), plain(x))
    assert sum(p.numel() for p in masked.parameters()) == 2 * sum(p.numel() for p in plain.parameters())


def test_values_out_of_range(refused):
    refused(lambda: fl.SoftMask(cut=1), "cut", "1")


def test_nets_with_frozen_weights_are_refused():
    class Frozen(fl.Net):
        name = "frozen"

        def build(self, inputs, outputs):
            return nn.Linear(inputs[0], outputs).requires_grad_(False)

    with pytest.raises(fl.BadInput, match="has frozen weights"):
        fl.SoftMask(of=Frozen()).build(torch.Size([3]), 2)
