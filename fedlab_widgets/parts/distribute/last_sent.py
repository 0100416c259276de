from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.spec.part import part
from ...core.stages import ModelState, Point, Stage, StageOrder
from ...core.types import ClientTable, PartState
from .base import Distribute

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...experiments.experiment import Experiment


@part
class LastSent(Distribute):
    """Start each client from the model that it last received, which may be stale, for asynchronous training.

    When a client's update has been aggregated, it receives the new model [P] and any shared state, such as SCAFFOLD's
    control variate, and uses these until it reports again. Each sampled client downloads all parameters. State: P
    values per client that has participated.

    Raises no errors of its own.

    Source: Fraboni et al. (2023).
    """

    label = "Last model received"
    when = "for asynchronous training, where each client continues from the model that it last received"

    def own(self, world, model, fresh):
        return ClientTable(world.clients, model)

    def init(self, world, shared):
        return PartState({name: ClientTable(world.clients, value) for name, value in shared.items()})

    def start(self, world, state, ids):
        return state.own.gather(ids)

    def stages(self, e: Experiment) -> Iterator[Stage]:
        def as_last_sent(start: ModelState, ctx: RoundContext) -> ModelState:
            return start._replace(state=replace(start.state, shared=ctx.state.memory.of(ctx.cohort.ids).own))

        yield Stage(Point.START, as_last_sent, StageOrder.FIRST)

    def kept_at_client(self, world, end):
        return None

    def end_round(self, world, state, ids, model, rows, shared, sent):
        known = {n: value.expand(len(ids), *value.shape) for n, value in shared.items()}
        return model.expand(len(ids), -1), PartState(known)

    def phrase(self):
        return "clients started from the model that they had last received"
