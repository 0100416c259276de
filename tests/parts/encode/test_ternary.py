"""Ternary updates: what is on the wire by hand, right on average, and what a cut does."""

import torch

import fedlab_widgets as fl
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.types import Block, PartState, UpdateLayout
from fedlab_widgets.parts.encode.base import encoded_bytes

TWO_LAYERS = UpdateLayout((Block("update", 7, shapes=((4,), (3,))),))


def test_bytes_and_scales():
    rows = torch.tensor([[4.0, -4.0, 0.0, 4.0, -2.0, 2.0, 0.0]])   # every entry is 0 or the largest of its layer
    arrays, _ = fl.Ternary().encode(rows, TWO_LAYERS, seeds.keys(0, "encode", 1, torch.tensor([0])), PartState())
    assert arrays["scale"].tolist() == [[4.0, 2.0]]
    # 1 2 0 1 2 and 1 0, the lowest place first: 1 + 2 * 3 + 0 * 9 + 1 * 27 + 2 * 81 = 196, and 1
    assert arrays["codes"].tolist() == [[196, 1]]
    assert fl.Ternary().decode(arrays, TWO_LAYERS).equal(rows)
    assert encoded_bytes(fl.Ternary(), TWO_LAYERS, torch.float32) == 2 + 2 * 4


def test_right_on_average():
    rows = torch.linspace(-1, 1, 7).expand(20_000, 7)
    arrays, _ = fl.Ternary().encode(rows, TWO_LAYERS, seeds.keys(0, "encode", 1, torch.arange(20_000)), PartState())
    arrived = fl.Ternary().decode(arrays, TWO_LAYERS)
    # A layer's largest size is at most 1, so that an entry varies by at most 1 / 2: five deviations of the mean.
    assert (arrived.mean(0) - rows[0]).abs().max() < 5 * 0.5 / 20_000**0.5
    assert arrived.unique().tolist() == [-1.0, 0.0, 1.0]   # both layers reach a size of 1


def test_a_cut_bounds_what_one_large_entry_does():
    rows = torch.tensor([[0.0, 0.0, 0.0, 100.0, 1.0, 1.0, 1.0]])
    arrays, _ = fl.Ternary(clip=1.0).encode(rows, TWO_LAYERS, seeds.keys(0, "e", 1, torch.tensor([0])), PartState())
    assert arrays["scale"].tolist() == [[50.0, 1.0]]   # sqrt(100^2 / 4), and a layer of equal entries stays whole
