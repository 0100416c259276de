"""Mitigation after training: the evaluation clients answer once, and the reply is added to the model's logits."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.messages import Message, RunInfo, TransferLog
from ...core.stages import Point, Stage
from ...core.types import PartState, RunState, ServerReply, chunks_of, payload_bytes
from ..private_release import all_clients, released, reply_to_total
from .base import PARTIAL, message_kinds
from .releases import release_for

if TYPE_CHECKING:
    from ...core.round_state import Question, RoundContext
    from ...engine.plan import Plan

OFFSETS = "server answers"   # the state [K, groups * offsets], under the name that checkpoints have for it


def final_stages(part: Any) -> Iterator[Stage]:
    """Call the part's `answer` and `reply` after the last round, and apply the reply to predictions."""
    def init(plan: Plan) -> PartState:
        width = part._offsets_width(plan.world)
        return PartState(shared={OFFSETS: torch.zeros(len(plan.panel), width, dtype=plan.world.dtype)})

    def exchange(_: None, ctx: RoundContext) -> None:
        world, ids = ctx.world, ctx.plan.panel
        if ctx.round < ctx.plan.experiment.rounds:
            return
        ask_sites = partial(ctx.ask_sites, part) if world.task.at_sites else None
        reply = final_reply(part, ctx.plan, ctx.run_state, ctx.transfers, ctx.chunk, ask_sites)
        if reply.warning:
            ctx.warn(reply.warning, PARTIAL)
        ctx.state[OFFSETS] = offsets = reply.told.expand(len(ids), -1).contiguous()
        if not part.stays:
            ctx.transfers.record(message_kinds(part)[1], payload_bytes(offsets[0].numel(), world.dtype), ids)

    def predict(_: Tensor | None, ctx: RoundContext) -> Tensor | None:
        offsets, data = ctx.state[OFFSETS], ctx.world.data
        return offsets.view(len(offsets), len(data.groups), -1) if bool((offsets != 0).any()) else None

    yield Stage(Point.END, exchange, init=init)
    yield Stage(Point.PREDICT, predict)


def final_reply(part: Any, plan: Plan, state: RunState, transfers: TransferLog, chunk: int = 1,
                ask_sites: Callable[[Tensor], Tensor] | None = None) -> ServerReply:
    """Collect the clients' answers about the models of a state, `chunk` at a time, and reply to them."""
    def ask(ids: Tensor, question: Question) -> Tensor:
        return ask_sites(ids) if ask_sites else _answers(plan, state, chunk, ids, question)

    world, ids = plan.world, plan.panel
    release = release_for(part, world)
    if release is None:
        answers = ask(ids, part.answer)
        if not part.stays:
            transfers.record(message_kinds(part)[0], payload_bytes(answers[0].numel(), world.dtype), ids)
    else:
        cohort = all_clients(plan, state) if release.from_all_clients else plan.cohort_of(state, ids)
        answers = released(release, plan, cohort, partial(ask, cohort.ids), transfers)
    if release and not release.per_client:
        return reply_to_total(release, world, answers, {})
    sizes = world.shards.train[ids].double()
    return part.reply(world, answers, sizes / sizes.sum(), PartState())


def _answers(plan: Plan, state: RunState, at_once: int, ids: Tensor, question: Question) -> Tensor:
    """The answers of these clients about the models that they predict with."""
    each = []
    for chunk in (ids[some] for some in plan.chunks(len(ids))):
        models = plan.models(state, chunk).expand(len(chunk), -1)
        each += [question(plan.world, models[some], chunk[some]) for some in chunks_of(len(chunk), at_once)]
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
        yield Message(down, "down", expected=lambda run: per_round(run, part._offsets_width(run.plan.world)))
