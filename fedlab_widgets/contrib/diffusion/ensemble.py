"""Experts and a router as one flow. With the rows dealt out to K experts, the flow of all rows is

    u(x, t) = sum_k P(the row behind x is expert k's | x, t) u_k(x, t),

so that experts need not know of each other (McAllister et al., 2025).
"""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace

import torch
from torch import Tensor, nn

from ...core.data.client_data import Shards
from ...core.float64 import double
from ...core.random import seeds
from ...core.types import Cohort, PartState, never
from ...core.world import World
from ...parts.local.adamw import AdamW
from ...parts.task.benchmarks.points import Points
from .flow import noised, with_time

Experts = Callable[[Tensor, Tensor], tuple[Tensor, Tensor]]   # x [K, B, F], t [K, B, 1] -> velocity, outputs [K, B, .]
Router = Callable[[Tensor, Tensor], Tensor]                   # x [B, F], t [B, 1] -> what each expert counts [B, K]
WIDTH, BATCH, LESSONS = 64, 256, 16_384                       # of the router: hidden units, rows a step, rows at most


def experts_of(world: World, weights: Tensor) -> Experts:
    """The nets with weights [K, P], side by side."""
    net, tensors = deepcopy(world.net), world.layout.views(weights)   # a functional call writes into its module
    return lambda x, t: torch.vmap(lambda w, x, t: torch.func.functional_call(net, w, (x, t)))(tensors, x, t)


def mixed(experts: Experts, shares: Tensor, x: Tensor, t: Tensor) -> tuple[Tensor, Tensor]:
    """Velocity [B, F] and outputs [B, L] of experts that count by shares [B, K]. Each is given as many rows as the
    busiest has a share of, its own first."""
    asked = shares.T > 0
    rows = asked.byte().argsort(dim=1, descending=True, stable=True)[:, :int(asked.sum(1).max())]
    place = (asked.cumsum(1) - 1).clamp(min=0)[..., None]
    velocity, outputs = ((shares.T[..., None] * said.take_along_dim(place, 1)).sum(0)
                         for said in experts(x[rows], t[rows]))
    return velocity, outputs


def drawn(experts: Experts, router: Router, noise: Tensor, steps: int, reach: float) -> tuple[Tensor, Tensor, Tensor]:
    """Euler steps from noise [B, F] at time 1 to time 0: rows [B, F], labels [B], and who counted most at last [B].
    No number goes beyond `reach`: where a net has never been, it may drive a row away ever faster."""
    x = noise
    for left in range(steps, 0, -1):
        t = torch.full_like(x[:, :1], left / steps)
        shares = router(x, t)
        velocity, outputs = mixed(experts, shares, x, t)
        x = (x - velocity / steps).clamp(-reach, reach)
    return x, outputs.argmax(1), shares.argmax(1)


def likeliest(chances: Tensor, k: int) -> Tensor:
    """Chances [B, K] of which only the k largest are left, with a sum of 1 again.

    >>> likeliest(torch.tensor([[0.6, 0.2, 0.1, 0.1]]), 2)
    tensor([[0.7500, 0.2500, 0.0000, 0.0000]])
    """
    best, who = chances.topk(min(k, chances.shape[1]))
    return torch.zeros_like(chances).scatter(1, who, best / best.sum(1, keepdim=True))


def by_lot(chances: Tensor, lots: Tensor) -> Tensor:
    """One expert a row, as shares [B, K], by chances [B, K] or [K] and lots [B] from 0 to 1."""
    ends = double((chances * 2**40).long().cumsum(-1)) / 2**40   # a GPU adds fractions in any order
    who = (ends[..., :-1] <= lots[:, None].to(ends.device)).sum(1, keepdim=True)
    return (who == torch.arange(chances.shape[-1], device=who.device)).to(chances)


def learnt_router(world: World, x: Tensor, owner: Tensor, experts: int, steps: int, key: Tensor) -> Router:
    """A perceptron that has learnt by cross-entropy to tell the owners [R] of rows x [R, F] through noise."""
    n, keys = min(steps * BATCH, LESSONS), seeds.fold(key, torch.arange(4)).to(x.device)
    which = torch.arange(n, device=x.device) * len(x) // n
    t = seeds.uniforms(keys[0], n, x.dtype)[:, None]
    seen = with_time(noised(x[which], seeds.normals(keys[1], n * x.shape[1], x.dtype).view(n, -1), t), t)
    # Only the shapes: torch's own random numbers are left alone.
    net = nn.Sequential(nn.Linear(seen.shape[1], WIDTH, device="meta"), nn.ReLU(),
                        nn.Linear(WIDTH, experts, device="meta"))
    first, size = torch.tensor([0]), torch.tensor([n])
    # To the training loop the router is a lone client with a task of classes.
    alone = replace(world, mixed=False, shards=Shards(seen, owner[which], 0 * which, first, size, size), fairness=())
    alone = alone.with_net(net).with_task(Points()).fused(always=True)
    w = 0.1 * seeds.normals(keys[2:3], alone.layout.total, x.dtype)
    for i, (lr, some) in enumerate(((0.02, steps - steps // 4), (0.002, steps // 4))):   # short steps settle it
        w = AdamW(lr=lr, steps=some, batch=BATCH, keep=False).train(
            alone, w, Cohort(1, first, size, torch.ones(1), first, 1, 0.0), PartState(), seeds.fold(keys[3:], i), None,
            never).end
    return lambda x, t: alone.read(w[0], with_time(x, t)).softmax(1)
