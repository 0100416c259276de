"""What a part that gives clients models of their own must do."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.spec.problem import Problem
from ...core.spec.sharing import in_setting
from ...core.stages import Order, Point, Stage
from ...core.types import Cohort, Memory, Payload, Table
from ...core.world import World
from ..legacy import LegacyPersonalise

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...engine.plan import Plan
    from ..local.base import Local


class Personalise(LegacyPersonalise):
    """Base class of personalisation: each client uses its own model alongside the global one, without transmitting it.

    Per-client metrics are computed with the personalised models, and `accuracy` is their mean. Implement `models`.
    To learn in every round, add a stage on the clients, which finds their training in `ctx.start` and `ctx.trained`.
    """

    slot = "personalise"

    def init(self, world: World) -> Memory:
        """Create the initial state, with per-client tables in `own`."""
        return Memory()

    @abstractmethod
    def models(self, world: World, local: Local, rows: Tensor, cohort: Cohort, mine: Memory, keys: Tensor) -> Tensor:
        """Build the personalised models for evaluation.

        Args:
            world: The run's data, model and random streams.
            local: The experiment's local training, which can be reused as a solver.
            rows: The weights that the clients would start a round from, shape [C, P].
            cohort: The clients to evaluate.
            mine: This part's state for these clients.
            keys: One random key per client, shape [C].

        Returns:
            The personalised weights, shape [C, P].
        """


def needs_model_of_all(part: Personalise, plan: Plan) -> Iterator[str]:
    """The problem if some layers stay local, so that there is no complete global model to personalise."""
    if plan.world.sent.width < plan.world.layout.real.width:
        e = plan.experiment
        yield Problem(f"personalise = {part.name} needs a complete global model, but distribute = {e.distribute.name} "
                      "keeps some layers local", "set distribute to 'broadcast', or personalise to none",
                      "personalise distribute")


class KeepsModel(Personalise):
    """Base class of methods that store a personalised model per client.

    The state is "model" [N, P] and "seen" [N, 1], which is 0 for clients that have never participated. `learn`
    returns its new entries after local training. If the optimiser keeps momentum or moments between rounds, the
    personalised model has its own, under "optimiser".
    """

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        return needs_model_of_all(self, plan)

    def init(self, world: World) -> Memory:
        model = world.layout.flatten(world.net, world.dtype, world.device)
        return Memory({"model": Table(world.clients, model), "seen": Table(world.clients, model.new_zeros(1))})

    def stages(self, e: Any) -> Iterator[Stage]:
        yield replace(learning_stage(self), init=_optimiser_state)

    def _learned(self, model: Tensor, mine: Memory, trained: dict[str, Tensor]) -> dict[str, Tensor]:
        """What `learn` returns, for the new models [C, P] and the state that their training has returned."""
        kept = {f"optimiser.{name}": trained[name] for name in mine.under("optimiser").own}
        return {"model": model, "seen": torch.ones_like(mine.own["seen"])} | kept


def _optimiser_state(plan: Plan) -> Memory:
    optimiser = plan.experiment.local.optimiser_in_force
    if plan.world.revision < 4 or not in_setting(optimiser):
        return Memory()
    return optimiser.with_settings(correct=()).init(plan.world).prefixed("optimiser")


def learning_stage(part: Personalise) -> Stage:
    def learn(payload: Payload, ctx: RoundContext) -> Payload:
        ctx.state.update(Memory(part.learn(ctx.world, ctx.plan.experiment.local, ctx.start, ctx.trained.end, ctx.cohort,
                                           ctx.state.memory.of(ctx.cohort.ids), ctx.keys("personal"), ctx.stop)))
        return payload

    return Stage(Point.SEND, learn, Order.LAST, dp_safe=True, calls_hook=True)
