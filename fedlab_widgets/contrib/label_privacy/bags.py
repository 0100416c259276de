"""Bags of rows: the loss between bag and instance, and what is told of their labels."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from ...core.data.persons import range_positions
from ...core.float64 import device_for
from ...core.random import seeds
from ...core.world import World


def bag_loss(answers: Tensor, known: Tensor, rho: float) -> Tensor:
    """The loss [..., m] of m bags: answers [..., m, k, K] for their k rows, and what is known of each, its mean label
    [..., m, K].

    (1 - rho) |known - mean answer|^2 + rho mean |known - answer|^2, which is the first square plus rho times the
    variance of the answers within the bag.

    >>> bag_loss(torch.tensor([[[0.0], [1.0]]]), torch.tensor([[0.5]]), 0.2)   # right on average; variance 1/4
    tensor([0.0500])
    """
    mean = answers.mean(-2)
    spread = (answers - mean.unsqueeze(-2)).square().sum(-1).mean(-1)
    return (known - mean).square().sum(-1) + rho * spread


def told(world: World, first: Tensor, y: Tensor, epsilon: float | None, secret_key: Tensor | None = None) -> Tensor:
    """The share [..., m, K] of each label, as it is told, in bags that begin at rows first [..., m] with labels y
    [..., m, k].

    With epsilon each has Laplace noise, that of a bag the same whenever it is asked for. One label replaced moves K
    shares by 2 / k in L1; of two labels one share tells the other, and it moves by 1 / k. The noise has that over
    epsilon as its scale.
    """
    K = len(world.data.labels)
    shares = nn.functional.one_hot(y, K).to(world.dtype).mean(-2)
    if epsilon is None:
        return shares
    k = y.shape[-1]   # other bags and another epsilon have noise of their own: the same, scaled, would cancel out
    key = world.keys(f"labels in bags of {k}, epsilon {epsilon}", 0, 0) if secret_key is None else secret_key
    keys = seeds.fold(key.to(first.device), first)
    one, other = seeds.uniforms(keys.to(device_for(keys.device)), 2 * K, torch.float64).split(K, dim=-1)
    noise = torch.log1p(-one) - torch.log1p(-other)   # two exponential numbers differ by a Laplace one
    if K == 2:
        noise = noise[..., :1] * torch.tensor([0.5, -0.5], device=noise.device)
    return shares + (2 / (k * epsilon) * noise).to(shares)


def held_out(world: World, ids: Tensor, k: int) -> Tensor:
    """The first rows [m] of the whole bags of k in what clients ids [C] hold out."""
    shards = world.shards
    bags = (shards.rows[ids] - shards.train[ids]) // k
    place, within = range_positions(bags)
    return ((shards.offsets[ids] + shards.train[ids])[place] + k * within).to(world.device)
