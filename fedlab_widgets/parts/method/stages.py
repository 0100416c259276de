"""The stages that run a `Method`'s server hooks in a round."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.round_state import RoundContext
from ...core.spec.auto import auto_names, written_alike
from ...core.stages import ModelState, Point, Stage, StageOrder
from ...core.text import listed
from ...core.types import Cohort
from ...core.user_code.user_objects import implements, user_defines
from ..encode.update import Uncompressed
from ..local.client import has_batches
from ..local.holds_optimiser import FOLLOW_RATE
from ..local.sgd import SGD
from .discard_check import DiscardCheck
from .hook_call import OPTIMISER
from .replies import KINDS, ClientReply, HiddenReplies, Outcome, record
from .server import MethodServer

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from .base import Method

ROUND_HOOKS = ("before", "train", "aggregate", "after")


def stages_of(method: Method, e: Experiment) -> Iterator[Stage]:
    central = e.privatise is not None and e.privatise.central
    if method._has("before"):
        yield Stage(Point.COHORT, partial(_before, method), dp_safe=True)   # `MethodServer` refuses what is not
    aggregates = method._has("aggregate") and getattr(e.aggregate, "is_hook", False)
    if (aggregates or method._has("after")) and not (central or e.encode.sums):
        yield Stage(Point.CONTRIBUTION, keep_updates, StageOrder.OBSERVE)
    if method.needs_plain or method._has("before"):
        yield Stage(Point.SUM, _count_messages, dp_safe=True)
        yield Stage(Point.AGGREGATE, _count_messages)   # a round has no sum if no tensor is transmitted
    if any(map(method._has, ROUND_HOOKS)):
        yield Stage(Point.END, _report_messages)
        yield Stage(Point.END, partial(_report_ignored, method))
    if aggregates:
        hook = DiscardCheck("aggregate", partial(_with_replies, method, "aggregate"))
        yield Stage(Point.AGGREGATE, partial(_aggregate, hook), StageOrder.FIRST)
        yield from _on_new_model(_restore_outside_update)
    if method._has("after"):
        after = partial(_with_replies, method, "after")
        yield Stage(Point.STEP, _keep_blocks, StageOrder.FIRST)
        yield from _on_new_model(DiscardCheck("after", after) if user_defines(method, "after") else after)


def _on_new_model(function: Callable[[Tensor, RoundContext], Tensor]) -> Iterator[Stage]:
    """Run a function on the round's new weights. With buffers, they are complete only once those are averaged."""
    def without_buffers(value: ModelState, ctx: RoundContext) -> ModelState:
        return value if ctx.world.layout.buffers else value._replace(weights=function(value.weights, ctx))

    yield Stage(Point.MODEL, without_buffers, StageOrder.LAST)
    yield Stage(Point.BUFFERS, function, StageOrder.LAST)


def _before(method: Method, cohort: Cohort, ctx: RoundContext) -> Cohort:
    round, privatise = ctx._round, ctx.plan.experiment.privatise
    server = MethodServer(method, round, round.state.model)
    if server._sampled or privatise is not None and privatise.central:   # which must not reveal an empty round
        server._run("before", "assign server.clients, or call server.send")
    weights, cohort = server._finish()
    round.state = replace(round.state, model=weights)
    return cohort


def _aggregate(hook: DiscardCheck, blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
    """The hook starts from the weighted mean. The model that it leaves, minus the previous one, is the update."""
    sent, previous = ctx.world.sent, ctx.run_state.model
    _keep_blocks(blocks, ctx)
    weights = hook(previous + sent.put(blocks["update"]), ctx)
    local = ctx.world.layout.columns(ctx.plan.experiment.distribute.kept(ctx.world.layout))
    weights = local.put(local.take(previous), into=weights)   # no aggregator combines the layers that clients keep
    ctx.scratch["outside update"] = sent.put(sent.take(previous), into=weights)
    return blocks | {"update": sent.take(weights - previous)}


def _restore_outside_update(weights: Tensor, ctx: RoundContext) -> Tensor:
    """Keep what `aggregate` has written to buffers, and to tensors that are not transmitted."""
    written = ctx.scratch["outside update"]
    return torch.where(written != ctx.run_state.model, written, weights)


def _with_replies(method: Method, hook: str, weights: Tensor, ctx: RoundContext) -> Tensor:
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
        server._run(hook, "change server.model, or call server.log", replies)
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
    """Refuse a chosen setting that all clients trained without in the first round, and warn of other departures.

    A setting that several methods share is not refused. A round without training counts only if it is the last.
    """
    outcomes: list[Outcome] = ctx._round.outputs
    found = [outcome.ignored for outcome in outcomes if outcome.trained]
    may_refuse = bool(found) and ctx.round == 1 and not (method.has_own_steps or ctx.plan.is_compared)
    if ctx.round == ctx.world.rounds and outcomes and not _only_computes(method, ctx):
        found.append(set.intersection(*(outcome.ignored for outcome in outcomes)))
    unused = set().union(*found) - ctx.scratch.get("used", set())
    fix = "train with self.sgd(model, loader, loss) once, and count its steps with client.steps"
    if user_defines(method, "sgd"):
        fix = "choose an optimiser that your own `sgd` implements, or delete that function to use the built-in one"
    optimiser = method.optimiser_in_force
    for name in sorted(unused.union(*(outcome.replaced for outcome in outcomes))):
        what = name if name == OPTIMISER else f"local.{name}"
        value = optimiser.phrase() if name == OPTIMISER else getattr(optimiser, name)
        text = f"{method.label}.train ignores {what} = {value}; {fix}"
        is_lost = name in unused and all(name in outcome.ignored for outcome in outcomes)
        if may_refuse and is_lost and _is_chosen(optimiser, name):
            raise BadInput(f"{text}. If another update rule is intended, declare has_own_steps = True")
        ctx.warn(text, f"ignores {what}")


def _is_chosen(optimiser: Any, name: str) -> bool:
    """Whether somebody asked for a setting. Plain SGD is only what carries a learning rate, epochs and a batch size."""
    automatic = auto_names(optimiser)
    if name != OPTIMISER:
        return name not in automatic
    chosen = optimiser.with_settings(**{name: getattr(SGD(), name) for name in automatic & FOLLOW_RATE})
    return not chosen.takes_plain_steps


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
