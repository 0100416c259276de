"""What an honest-but-curious server learns from a round. Nothing here changes what is trained."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import torch
from torch import Tensor

from ...core.round_state import RoundContext
from ...core.stages import Upload
from ...core.types import PartState, Seen, never
from ...parts.probe.base import sends_updates
from ..client_side import train_chunk
from ..communication import wire


def probe(uploads: Iterator[Upload], ctx: RoundContext) -> Iterator[Upload]:
    """Keep the first updates of an evaluated round as they arrive, and let the probes learn from them."""
    plan, e, seen = ctx.plan, ctx.plan.experiment, list[Tensor]()
    wanted = max(p.reads for p in e.probe) if plan.read_after(ctx.round) and sends_updates(e.local) else 0
    for upload in uploads:
        if (room := wanted - sum(map(len, seen))) > 0:
            seen.append(upload.updates[:room].clone())
        yield upload
    with plan.seeded("probe", ctx.round, 0, *e.probe):
        ctx.state.replace(_stage_state(ctx) | (_learned(ctx, torch.cat(seen)) if seen else PartState()))


def _stage_state(ctx: RoundContext) -> PartState:
    """The state that the probes' own stages created. Unlike what probes have learned, it outlasts the round."""
    memory, stages = ctx.state.memory, (stage for some in ctx.plan.pipeline.stages.values() for stage in some)
    names = [stage.prefix + name for stage in stages if stage.place == "probe" and stage.init
             for name in stage.init(ctx.plan).shared]
    return PartState(memory.own, {name: memory.shared[name] for name in names})


def _learned(ctx: RoundContext, updates: Tensor) -> PartState:
    plan, e, world, before = ctx.plan, ctx.plan.experiment, ctx.world, ctx.run_state
    cohort, known = ctx.cohort[:len(updates)], PartState()

    def as_weights(updates: Tensor) -> Tensor:
        return world.sent.put(updates[:, :plan.space.blocks[0].width])

    def ask(model: Tensor) -> Tensor:
        sent = train_chunk(plan, replace(before, model=model), never, cohort).payload.tensors
        return as_weights(wire.decoded(e.encode, sent, plan.space, world.dtype, e.local.travels(world, before)))

    start, changes = e.distribute.start(world, before, cohort.ids), as_weights(updates)
    for i, p in enumerate(e.probe):
        known |= p.learn(plan, Seen(cohort[:p.reads], start[:p.reads], changes[:p.reads], ask)).prefixed(str(i))
    return known
