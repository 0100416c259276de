"""The stages that run a `Method`'s server hooks in a round."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.round_state import RoundContext
from ...core.spec.auto import written_alike
from ...core.stages import ModelState, Point, Stage, StageOrder
from ...core.text import listed
from ...core.types import Cohort
from ...core.user_code.user_objects import implements, user_defines
from ..encode.update import Uncompressed
from ..local.client import has_batches
from ..local.sgd import SGD
from .aggregate_hook import is_helper, why_not_called
from .hook_call import OPTIMISER
from .replies import KINDS, ClientReply, HiddenReplies, Outcome, record
from .server import MethodServer
from .task_loss import using_task

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from .base import Method


def stages_of(method: Method, e: Experiment) -> Iterator[Stage]:
    central = e.privatise is not None and e.privatise.central
    if method._has("before"):
        yield Stage(Point.COHORT, partial(_before, method), dp_safe=True)   # `MethodServer` refuses what is not
    if method._has("after") and not (central or e.encode.sums):
        yield Stage(Point.CONTRIBUTION, keep_updates, StageOrder.OBSERVE)
    if method.needs_plain or method._has("before"):
        yield Stage(Point.SUM, _count_messages, dp_safe=True)
        yield Stage(Point.AGGREGATE, _count_messages)   # a round has no sum if no tensor is transmitted
    if any(map(method._has, ("before", "train", "after"))):
        yield Stage(Point.END, _report_messages)
        yield Stage(Point.END, partial(_report_ignored, method))
    if method._has("after"):
        yield Stage(Point.STEP, _keep_blocks, StageOrder.FIRST)
        yield Stage(Point.MODEL, partial(_after_step, method), StageOrder.LAST)
        yield Stage(Point.BUFFERS, partial(_after, method), StageOrder.LAST)
    if reason := why_not_called(method, e):
        yield Stage(Point.END, partial(_report_aggregate, reason, is_helper(type(method))))


def _report_aggregate(reason: str, as_helper: bool, _: None, ctx: RoundContext) -> None:
    if not as_helper:
        ctx.warn(reason, "does not use its aggregate hook")
    elif ctx.round == 1:   # the method runs as it is written, so its row in a comparison is not marked
        ctx.warn(reason)


def _before(method: Method, cohort: Cohort, ctx: RoundContext) -> Cohort:
    round, privatise = ctx._round, ctx.plan.experiment.privatise
    server = MethodServer(method, round, round.state.model)
    if server._sampled or privatise is not None and privatise.central:   # which must not reveal an empty round
        with ctx.world.seeded("before", ctx.round, 0), torch.enable_grad(), using_task(ctx.world), server._call:
            _in_place(method, "before", method.before(server), "assign server.clients, or call server.send")
    weights, cohort = server._finish()
    round.state = replace(round.state, model=weights)
    return cohort


def _in_place(method: Method, hook: str, returned: Any, fix: str) -> None:
    if returned is not None:
        raise BadInput(f"{type(method).__name__}.{hook} returned a {type(returned).__name__}, which would be "
                       f"ignored; {fix}")


def _after_step(method: Method, value: ModelState, ctx: RoundContext) -> ModelState:
    if ctx.world.layout.buffers:   # the model is complete only once they are averaged
        return value
    return value._replace(weights=_after(method, value.weights, ctx))


def _after(method: Method, weights: Tensor, ctx: RoundContext) -> Tensor:
    e, round, world = ctx.plan.experiment, ctx._round, ctx.world
    central = e.privatise is not None and e.privatise.central
    count = e.aggregate.stands_for(len(ctx.cohort), ctx.plan.expected)
    sums = {name: count * ctx.scratch["blocks"][f"sum of {name}"].view(shape)
            for name, shape in method._shapes(world).items()}
    server = MethodServer(method, round, weights, sums)
    server.all_replies = replies = HiddenReplies(round) if central else _replies(method, ctx)
    if peers := round.scratch.get(("peers", ""), {}).get("rounds"):   # the rounds of all architectures
        each = (reply for peer in peers for reply in _replies(method, RoundContext(peer, ctx._stage, slice(None))))
        server.all_replies = sorted(each, key=lambda reply: reply.id)
    if central or replies:
        with world.seeded("after", ctx.round, 0), torch.enable_grad(), using_task(world), server._call:
            _in_place(method, "after", method.after(server, replies), "assign server.model, or call server.log")
    return server._finish()[0]


def _replies(method: Method, ctx: RoundContext) -> list[ClientReply]:
    outputs, hidden = ctx._round.outputs, ctx.plan.experiment.encode.sums
    return [ClientReply(ctx.world, i, outputs[at].packets if outputs else {}, weight,
                        None if hidden else partial(received_model, ctx, at))
            for at, (i, weight) in enumerate(zip(ctx.cohort.ids.tolist(), ctx.weights.tolist(), strict=True))
            if has_batches(method, ctx.world, i)]


def keep_updates(updates: Tensor, ctx: RoundContext) -> Tensor:
    ctx.scratch.setdefault("updates", []).extend(ctx.blocks(updates)["update"].clone())   # an aggregator may reuse them
    return updates


def _keep_blocks(blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
    ctx.scratch["blocks"] = blocks
    return blocks


def _count_messages(total: Any, ctx: RoundContext) -> Any:
    if "counted" not in ctx.scratch:
        ctx.scratch["counted"] = True
        record(ctx._round, "up", [outcome.packets for outcome in ctx._round.outputs], ctx.cohort.ids.tolist())
    return total


def _report_messages(_: None, ctx: RoundContext) -> None:
    """Warn of the part of this round's upload that the experiment's codec or attack never saw."""
    e, upload = ctx.plan.experiment, ctx.transfers.totals("up")
    sizes = {kind.partition(": ")[2]: size for kind, size in upload.items() if kind.startswith(KINDS["up"])}
    bypassed = []
    if e.encode.sums:
        bypassed.append("secure aggregation")
    elif type(e.encode) is not Uncompressed:
        bypassed.append("the codec")
    if e.attack is not None:   # poisoned data do alter messages, but a robust aggregator does not filter them
        bypassed.append("the attack" if implements(e.attack, "lie") else "the aggregator")
    for what in bypassed if sizes else ():
        share = f"{max(1, round(100 * sum(sizes.values()) / sum(upload.values())))}%"
        ctx.warn(f"the messages {listed([*sizes])}, {share} of the upload, bypass {what}; if the server needs only "
                 "their sum, declare them in `summed`", f"sends {share} of its upload outside {what}")


def _report_ignored(method: Method, _: None, ctx: RoundContext) -> None:
    """Warn of settings that clients trained without. A round without training counts only if it is the last."""
    outcomes: list[Outcome] = ctx._round.outputs
    found = [outcome.ignored for outcome in outcomes if outcome.trained]
    if ctx.round == ctx.world.rounds and outcomes and not _only_computes(method, ctx):
        found.append(set.intersection(*(outcome.ignored for outcome in outcomes)))
    unused = set().union(*found) - ctx.scratch.get("used", set())
    fix = "train with self.sgd(model, loader, loss) once, and count its steps with client.steps"
    if user_defines(method, "sgd"):
        fix = "choose an optimiser that your own `sgd` implements, or delete that function to use the built-in one"
    for name in sorted(unused.union(*(outcome.replaced for outcome in outcomes))):
        what = name if name == OPTIMISER else f"local.{name}"
        value = method.optimiser_in_force.phrase() if name == OPTIMISER else getattr(method.optimiser_in_force, name)
        ctx.warn(f"{method.label}.train ignores {what} = {value}; {fix}", f"ignores {what}")


def _only_computes(method: Method, ctx: RoundContext) -> bool:
    """Whether nobody has chosen an optimiser or changed the model, as in a method that gathers statistics."""
    is_default = method.optimiser_in_force == SGD() or written_alike(method.optimiser_in_force, SGD())
    return is_default and torch.equal(ctx.run_state.model, ctx.world.flattened(ctx.world.net))


def received_model(ctx: RoundContext, at: int) -> Tensor:
    """The flat weights [P] of the cohort's client number `at`, as the server knows them."""
    plan, layout = ctx.plan, ctx.world.layout
    start = plan.start_models(ctx.run_state, ctx.cohort.ids[at:at + 1])[0]
    weights = start + ctx.world.sent.put(ctx.scratch["updates"][at]) if ctx.world.sent.width else start
    if not plan.shared_buffers.width:
        return weights
    trained = layout.buffer_columns(("*",)).put(ctx._round.buffers[at])
    return plan.shared_buffers.put(plan.shared_buffers.take(trained), into=weights)
