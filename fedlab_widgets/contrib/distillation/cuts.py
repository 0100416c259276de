"""A net cut after one of its hidden layers: the weights before the cut, and the features that cross it."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from ...core.world import World


def cuts(net: nn.Module) -> list[int]:
    """Where each hidden layer of a Sequential ends, with the norm, ReLU and pooling after it; none of other nets.

    >>> cuts(nn.Sequential(nn.Linear(2, 3), nn.LayerNorm(3), nn.ReLU(), nn.Linear(3, 2)))
    [3]
    """
    layers = net if type(net) is nn.Sequential else ()
    return [i for i, layer in enumerate(layers) if any(p.dim() > 1 and p.requires_grad for p in layer.parameters())][1:]


def before(world: World, depth: int) -> World:
    """The world of the first `depth` hidden layers. Their weights are the first columns of the whole net's row."""
    assert isinstance(world.net, nn.Sequential)   # others have no cuts
    return world.with_net(world.net[:cuts(world.net)[depth - 1]])


def pooled(seen: Tensor, width: int, start_dim: int = 2) -> Tensor:
    """A layer's units [C, B, ...] -> [C, B, width] for any net: neighbours are averaged, or units repeated. It is
    torch's adaptive_avg_pool1d as a product, whose gradient on a GPU is the same each time.

    >>> pooled(torch.tensor([[[1.0, 3.0, 7.0]]]), 2).tolist()
    [[[2.0, 5.0]]]
    """
    seen = seen.flatten(start_dim)
    units = seen.shape[-1]
    unit, place = torch.arange(units, device=seen.device)[:, None], torch.arange(width, device=seen.device)
    overlap = (((unit + 1) * width > place * units) & (unit * width < (place + 1) * units)).to(seen)
    return seen @ (overlap / overlap.sum(0))


def standardised(features: Tensor) -> Tensor:
    """Each row of features [..., F] with mean 0 and variance 1."""
    return nn.functional.layer_norm(features, features.shape[-1:])
