"""Mitigation after training: the evaluation clients answer once, and the reply is added to the model's logits."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.messages import Message, RunInfo
from ...core.stages import Point, Stage
from ...core.types import Memory, chunks_of, payload_bytes
from ..private_release import all_clients, released, reply_to_total
from .base import PARTIAL, message_kinds
from .releases import release_for

if TYPE_CHECKING:
    from ...core.round_state import Question, RoundContext
    from ...engine.plan import Plan

OFFSETS = "server answers"   # the state [K, groups * labels], under the name that checkpoints have for it


def final_stages(part: Any) -> Iterator[Stage]:
    """Call the part's `answer` and `reply` after the last round, and apply the reply to predictions."""
    def init(plan: Plan) -> Memory:
        return Memory(shared={OFFSETS: torch.zeros(len(plan.panel), _cells(plan), dtype=plan.world.dtype)})

    def exchange(_: None, ctx: RoundContext) -> None:
        world, ids = ctx.world, ctx.plan.panel
        if ctx.round < ctx.plan.experiment.rounds:
            return
        release, (up, down) = release_for(part, world), message_kinds(part)
        if release is None:
            answers = _ask(ctx, part, ids, part.answer)
            if not part.stays:
                ctx.transfers.record(up, payload_bytes(answers[0].numel(), world.dtype), ids)
        else:
            cohort = ctx.plan.cohort_of(ctx.run_state, ids)
            if release.from_all_clients:
                cohort = all_clients(ctx.plan, ctx.run_state)
            answers = released(release, ctx.plan, cohort, partial(_ask, ctx, part, cohort.ids), ctx.transfers)
        if release and not release.per_client:
            reply = reply_to_total(release, world, answers, {})
        else:
            sizes = world.shards.train[ids].double()
            reply = part.reply(world, answers, sizes / sizes.sum(), Memory())
        if reply.warning:
            ctx.warn(reply.warning, PARTIAL)
        ctx.state[OFFSETS] = offsets = reply.told.expand(len(ids), -1).contiguous()
        if not part.stays:
            ctx.transfers.record(down, payload_bytes(offsets[0].numel(), world.dtype), ids)

    def predict(_: Tensor | None, ctx: RoundContext) -> Tensor | None:
        offsets, data = ctx.state[OFFSETS], ctx.world.data
        return offsets.view(len(offsets), len(data.groups), len(data.labels)) if bool((offsets != 0).any()) else None

    yield Stage(Point.END, exchange, init=init)
    yield Stage(Point.PREDICT, predict)


def _ask(ctx: RoundContext, part: Any, ids: Tensor, question: Question) -> Tensor:
    """The answers of these clients about the models that they predict with."""
    if ctx.world.task.at_sites:
        return ctx.ask_sites(part, ids)
    each = []
    for chunk in (ids[some] for some in ctx.plan.chunks(len(ids))):
        models = ctx.plan.models(ctx.run_state, chunk).expand(len(chunk), -1)
        each += [question(ctx.world, models[some], chunk[some]) for some in chunks_of(len(chunk), ctx.chunk)]
    return torch.cat(each)


def final_messages(part: Any) -> Iterator[Message]:
    """The forecast of that exchange, spread over the rounds."""
    def per_round(run: RunInfo, width: int) -> float:
        return len(run.plan.panel) * payload_bytes(width, run.plan.world.dtype) / run.plan.experiment.rounds

    def answers(run: RunInfo) -> float:
        ids, plan = run.plan.panel[:1], replace(run.plan, world=run.plan.world.for_trial())
        return per_round(run, part.answer(plan.world, plan.models(run.state, ids), ids).shape[1])

    if not part.stays:
        up, down = message_kinds(part)
        yield Message(up, "up", expected=answers)
        yield Message(down, "down", expected=lambda run: per_round(run, _cells(run.plan)))


def _cells(plan: Plan) -> int:
    return len(plan.world.data.groups) * len(plan.world.data.labels)
