"""Stages for a mechanism that adapts to a noised statistic of the updates, as adaptive clipping does."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.stages import Order, Point, Stage

if TYPE_CHECKING:
    from ...core.round_state import RoundContext


def counting_stages(part: Any) -> Iterator[Stage]:
    """Sum the part's `count` over the updates before they are clipped, and pass the sum to its `learn`."""
    def counted(ctx: RoundContext) -> Tensor:
        return ctx.scratch.get("counted", torch.zeros((), dtype=ctx.world.dtype, device=ctx.world.device))

    def count(updates: Tensor, ctx: RoundContext) -> Tensor:
        ctx.scratch["counted"] = counted(ctx) + part.count(updates, ctx.state.memory).sum()
        return updates

    def learn(total: Tensor, ctx: RoundContext) -> Tensor:
        key = ctx.world.private_keys("count noise", ctx.round, 0)
        ctx.state.update(part.learn(counted(ctx), ctx.plan.ledger, key, ctx.state.memory))
        return total

    if part.central:
        yield Stage(Point.CONTRIBUTION, count, Order.PRIVACY)
        yield Stage(Point.SUM, learn, Order.LAST)   # after the noise, which needs this round's clip
