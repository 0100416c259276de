"""Stages for aggregators that combine whole models, while clients send differences."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.stages import Point, Stage, StageOrder

if TYPE_CHECKING:
    from ...core.round_state import RoundContext


def stages(reference: str) -> Iterator[Stage]:
    """Turn updates into models before aggregation, and the aggregated model into an update after it.

    Args:
        reference: The name of the client state [D] that receivers know of each client's model. If the aggregator has
            it, clients send the difference from it; otherwise from the model that they started from.
    """
    def difference(updates: Tensor, ctx: RoundContext) -> Tensor:
        if reference not in ctx.state or "update" in ctx.trained.extras:
            return updates
        own = ctx.world.sent.take(ctx.trained.end) - ctx.state[reference]
        return own if own.shape == updates.shape else torch.cat([own, updates[:, own.shape[1]:]], dim=1)

    def models(updates: Tensor, ctx: RoundContext) -> Tensor:
        known = ctx.state[reference] if reference in ctx.state else ctx.world.sent.take(
            ctx.plan.experiment.distribute.start(ctx.world, ctx.run_state, ctx.cohort.ids))
        width = ctx.plan.meant.blocks[0].width
        return torch.cat([updates[:, :width] + known, updates[:, width:]], dim=1)

    def update(blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
        return blocks | {"update": blocks["update"] - ctx.world.sent.take(ctx.run_state.model)}

    yield Stage(Point.UPDATE, difference, StageOrder.FIRST, reads=(reference,))
    yield Stage(Point.CONTRIBUTION, models, StageOrder.LAST)
    yield Stage(Point.AGGREGATE, update, StageOrder.FIRST)
