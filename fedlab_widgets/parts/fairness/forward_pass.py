"""How a model does on the rows that clients learn from: forward only, for clients side by side."""

from collections.abc import Iterator
from typing import NamedTuple

import torch
from torch import Tensor

from ...core.float64 import double
from ...core.world import World

ROWS = 256   # rows of a client that go through its net at once


class Look(NamedTuple):
    """Some rows of clients at places `who` [a] among those asked: outputs [a, B, K], labels, groups, and 1.0 where
    there is a row, 0.0 where there is none, and the rows' indices, [a, B]."""

    who: Tensor
    outputs: Tensor
    y: Tensor
    group: Tensor
    there: Tensor
    indices: Tensor


@torch.no_grad()
def looks(world: World, start: Tensor, ids: Tensor) -> Iterator[Look]:
    """All training rows of clients ids [C] under weights start [C, P], a piece at a time.

    Pieces are as wide as the largest client of all allows, and at least two of several clients run, so that bits do not
    depend on the chunk.
    """
    shards, sizes = world.shards, world.shards.train[ids]
    width = min(ROWS, max(shards.largest, 1))
    if world.plain:   # no padding: a model or loss may look at the whole batch
        for i, (first, size) in enumerate(zip(shards.offsets[ids].tolist(), sizes.tolist(), strict=True)):
            for rows in torch.arange(first, first + size, device=world.device)[None].split(width, 1) if size else ():
                x, y = shards.gather(rows)
                yield Look(rows.new_full((1,), i), world.forward(start[i:i + 1], x), y, shards.group[rows],
                           start.new_ones(rows.shape), rows)
        return
    order = sizes.argsort(descending=True, stable=True)
    sizes, base, lane = sizes[order], shards.offsets[ids][order], torch.arange(width)
    for at in range(0, int(sizes[0]) if len(ids) else 0, width):
        a = max(int((sizes > at).sum()), min(2, len(ids)))
        there = at + lane < sizes[:a, None]
        rows = ((base[:a, None] + at + lane) * there).to(world.device)   # row 0 where there is none
        who = order[:a].to(world.device)
        x, y = shards.gather(rows)
        yield Look(who, world.forward(start[who], x), y, shards.group[rows], there.to(world.device, world.dtype), rows)


def by_group(look: Look, values: Tensor, groups: int) -> Tensor:
    """Sums [a, groups, K] of values [a, B, K] over the rows of each group."""
    mine = (look.group[..., None] == torch.arange(groups, device=values.device)).to(values) * look.there[..., None]
    return mine.transpose(1, 2) @ values


def mean_losses(world: World, start: Tensor, ids: Tensor) -> Tensor:
    """The mean loss [C] float64 of weights start [C, P] on the rows that clients ids [C] learn from."""
    total = double(start.new_zeros(len(ids)))
    for look in looks(world, start, ids):
        total[look.who.to(total.device)] += double((world.losses(look.outputs, look.y) * look.there).sum(1))
    return total / world.shards.train[ids].clamp(min=1).to(total)
