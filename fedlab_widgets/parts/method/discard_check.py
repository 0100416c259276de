"""Finds out whether a hook throws away the work of a chosen aggregator, server optimiser or mitigation."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.round_state import RoundContext
from ...core.user_code.client_state import SERVER_STATE
from ..aggregate.mean import Mean
from ..server.apply import ServerSGD

ROUNDING = 1e-3  # of the step's norm
FIXES = {
    "aggregate": "weight each reply by reply.weight",
    "after": "rename the hook to `aggregate`, which then is the aggregator and is followed by the server optimiser",
}


class DiscardCheck:
    """Calls a hook. The first time that it changes the model, it is also tried on the opposite of the round's step.

    If it leaves the same model and state then, the step has no effect. Reading the replies would prove nothing, since
    a hook may use them for statistics, or to distil into the aggregated model. `aggregate` gets other aggregation
    weights too, which it must use if a mitigation sets them.
    """

    def __init__(self, name: str, hook: Callable[[Tensor, RoundContext], Tensor]) -> None:
        self._name, self._hook = name, hook
        self._passed = False

    def __call__(self, weights: Tensor, ctx: RoundContext) -> Tensor:
        if self._passed or not (chosen := _chosen_part(ctx, self._name)):
            return self._hook(weights, ctx)
        trial, sent = _disposable(ctx), ctx.world.sent
        if self._name == "aggregate":
            trial._round._weights = ctx.cohort, ctx._round.weights * torch.linspace(1, 9, len(ctx.cohort))
        result = self._hook(weights, ctx)
        previous, given, left = map(sent.take, (ctx.run_state.model, weights, result))
        step = torch.minimum((given - previous).norm(), (left - previous).norm())
        if torch.equal(left, given) or not step:
            return result
        self._passed = True
        with suppress(Exception):  # a hook that fails on another model depends on it
            other = sent.take(self._hook(sent.put(2 * previous - given, into=weights), trial))
            self._passed = not ((other - left).norm() < ROUNDING * step and torch.equal(_state(trial), _state(ctx)))
        if not self._passed:
            raise BadInput(
                f"{ctx.plan.experiment.local.label}.{self._name} replaces the aggregated model, so {chosen} has no "
                f"effect; remove that part, or {FIXES[self._name]}"
            )
        return result


def _chosen_part(ctx: RoundContext, hook: str) -> str:
    """The setting, if any, that the hook could discard. A mean's weights also reach the replies."""
    e = ctx.plan.experiment
    if hook == "aggregate":
        weighting = [part for part in e.fairness if part._weights_clients and len(ctx.cohort) > 1]
        return f"fairness = {weighting[0]._title}" if weighting else ""
    if e.server != ServerSGD():
        return f"server = {e.server._title}"
    has_other_results = len(ctx.plan.meant.blocks) > 1 or e.aggregate.returns_rows
    if type(e.aggregate) is Mean or getattr(e.aggregate, "is_hook", False) or has_other_results:
        return ""
    return f"aggregate = {e.aggregate._title}"


def _disposable(ctx: RoundContext) -> RoundContext:
    """A copy of the round whose state, metrics and byte counts are dropped."""
    round = replace(ctx._round, writes=[*ctx._round.writes], metrics={}, warnings=[])
    return RoundContext(round, ctx._stage, ctx.span)


def _state(ctx: RoundContext) -> Tensor:
    return ctx.run_state.memory["local"].shared[SERVER_STATE]
