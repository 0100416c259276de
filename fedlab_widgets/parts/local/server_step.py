"""The server's half of a local training: from the aggregate to a model update and to new shared state."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from torch import Tensor

from ...core.stages import Point, Stage

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from .base import Local


def server_stage(local: Local) -> Stage:
    return Stage(Point.STEP, partial(_settle_and_fold, local), calls_hook=True)


def _settle_and_fold(local: Local, blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
    plan, world, state = ctx.plan, ctx.world, ctx.state.memory
    share = plan.experiment.aggregate.stands_for(len(ctx.cohort), plan.expected) / len(world.eligible)
    settled = local.settle(world, blocks, state, share)
    ctx.state.replace(state | local.fold(world, blocks, state, share))
    return settled
