"""What the guesses of a curious server are held against, and how right they are."""

from __future__ import annotations

import torch
from torch import Tensor

from ...core.world import World


def own_rows(world: World, client: int) -> slice:
    """Where the rows lie in the shards that a client learns from."""
    first = int(world.shards.offsets[client])
    return slice(first, first + int(world.shards.train[client]))


def auc(members: Tensor, others: Tensor) -> float:
    """How often a member has the higher score, of all pairs of one and one other; equal scores count half.

    >>> auc(torch.tensor([3.0, 1.0]), torch.tensor([1.0, 0.0]))
    0.875
    """
    others = others.sort().values
    below, up_to = (torch.searchsorted(others, members, right=right).cpu().double().mean() for right in (False, True))
    return float(below + up_to) / 2 / len(others)


def caught(members: Tensor, others: Tensor, alarms: float) -> float:
    """The share of members above a bar that at most the share `alarms` of the others is above.

    >>> caught(torch.tensor([3.0, 1.0]), torch.tensor([2.0, 0.0]), alarms=0.01)
    0.5
    """
    bar = others.sort(descending=True).values[int(alarms * len(others))]
    return float((members > bar).cpu().double().mean())
