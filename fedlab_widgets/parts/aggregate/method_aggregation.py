"""The aggregator that calls the hook `aggregate` of the experiment's method."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, ClassVar, Literal, NamedTuple

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder
from ...core.user_code.hook_names import takes_server
from .aggregation_function import apply_rule
from .base import Aggregate

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...experiments.experiment import Experiment


class _Call(NamedTuple):
    """A round's updates, in batches, with the hook that combines them."""

    batches: list[Tensor]
    hook: Callable[[Tensor, Tensor], Any]
    title: str


@part
class MethodAggregation(Aggregate):
    """Combine the updates with the hook `aggregate` of your method.

    A method with that hook brings this part when it is given as `method`. `aggregate(self, updates, weights)` maps
    updates [C, D] and weights [C], which sum to 1, to one update [D]. `aggregate(self, server, replies)` changes
    `server.model`, which starts as the weighted mean.

    Raises BadInput without the hook, or if its first form does not return a finite update [D]. Source: the user.
    """

    label = "The method's own rule"
    tag = "averages"
    in_menu = "no"
    is_hook: ClassVar[bool] = True  # so the method's own name and code stand for it
    heeds_lengths = True  # unknown, so assumed

    weights: Literal["samples", "uniform"] = Field(
        "samples", description="aggregation weights: proportional to training samples, or equal"
    )

    @property
    def equal_weights(self) -> bool:
        return self.weights == "uniform"

    def weigh(self, sizes: Tensor) -> Tensor:
        return (torch.ones_like(sizes) if self.equal_weights else sizes).double()

    def stages(self, e: Experiment) -> Iterator[Stage]:
        # The method is looked up in the round. A copy in a field would miss edits of its settings.
        if _has_hook(e) and not takes_server(e.local.aggregate):  # the method calls that form itself, after the mean
            yield Stage(Point.SUM, _with_hook, StageOrder.LAST)

    def finish(self, total: Any, weights: Tensor, expected: float) -> Tensor:
        call = total if isinstance(total, _Call) else _Call(total, _mean, self.name)
        return apply_rule(call.hook, call.title, torch.cat(call.batches), weights)

    def misfits(self, e: Experiment) -> Iterator[Problem]:
        if _has_hook(e) and e.aggregate != self:
            yield Problem(
                f"aggregate = {e.aggregate._title} cannot call the hook of a method",
                "give it a function rule(updates, weights) instead",
            )

    def _ineffective(self, e: Experiment, clients: int) -> Iterator[Problem]:
        if not _has_hook(e):
            yield Problem(
                f"aggregate = {self._title} has no effect, because the method has no hook `aggregate`",
                "set aggregate to 'mean'",
            )

    def phrase(self) -> str:
        return "the server aggregated them with the method's own rule"


def _has_hook(e: Experiment) -> bool:
    return callable(getattr(type(e.local), "aggregate", None))


def _with_hook(batches: list[Tensor] | None, ctx: RoundContext) -> _Call | None:
    if batches is None:
        return None
    method = ctx.plan.experiment.local
    return _Call(batches, method.aggregate, f"{type(method).__name__}.aggregate")


def _mean(updates: Tensor, weights: Tensor) -> Tensor:
    return weights @ updates
