"""The client side of a round: what clients learn and send."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, cast

import torch
from torch import Tensor

from ..core import large_tensors
from ..core.round_state import Round, Write
from ..core.stages import ModelState, Point
from ..core.types import Cohort, PartState, Payload, RunState, Stop
from ..core.user_code.user_errors import located
from ..parts.local.plain_loop import train_locally
from ..parts.local.traced_rounds import Stackable
from .communication import wire
from .metrics.answers import client_answers
from .model import buffers

if TYPE_CHECKING:
    from .plan import Plan


@dataclass(frozen=True)
class ClientResults:
    """What comes back from the clients of one chunk."""

    payload: Payload
    writes: list[Write]                                     # of client state
    kept: Tensor | None                                     # weights that stay local
    loss: Tensor
    answers: dict[int, str] = field(default_factory=dict)   # of models that are drawn, by client
    buffers: Tensor | None = None                           # [C, Q], after training
    metrics: dict[str, Tensor] = field(default_factory=dict)
    sent: dict[str, list[Tensor]] = field(default_factory=dict)   # side messages
    outputs: tuple[Any, ...] = ()
    unmasked: Tensor | None = None                          # under secure aggregation, for the round picture


def train_chunk(plan: Plan, state: RunState, stop: Stop, cohort: Cohort) -> ClientResults:
    """What the clients of a chunk do: pure in its arguments, so that it may run anywhere, in any chunks."""
    e = plan.experiment
    parts = (e.distribute, e.local, e.personalise, e.privatise, e.attack, e.encode, *e.fairness,
             *(stage.part for stage in plan.pipeline.on_clients))
    with located(cohort.round, cohort.ids), plan.seeded("client", cohort.round, int(cohort.ids[0]), *parts):
        return _train_chunk(Round(plan, state, cohort, stop=stop))


def _train_chunk(round: Round) -> ClientResults:
    plan, state, cohort = round.plan, round.state, round.cohort
    e, world, ids = plan.experiment, plan.world, cohort.ids
    start, mine = round.run(Point.START, ModelState(buffers.start_models(plan, state, ids),
                                                    state.memory["local"].at_clients(ids)))
    local = plan.local_training
    train = cast(Stackable, local).train_stacked if world.stacking or world.lanes else partial(train_locally, local)
    # Removing a client renumbers the others. With known keys, their other batches would show that.
    keys = world.private_keys("training", cohort.round, ids)
    trained = train(world, start, cohort, mine, keys, plan.tamper(cohort), round.stop)
    round.start, round.trained = start, trained
    round.update("local", PartState(trained.own))
    blocks = dict(trained.extras)
    if "update" not in blocks:
        blocks["update"] = world.sent.take(large_tensors.add(trained.end, start, alpha=-1))
    updates = torch.cat([blocks[b.name] for b in plan.space.blocks], dim=1) if trained.extras else blocks["update"]
    payload, codec = wire.encoded(e.encode, round.run(Point.UPDATE, updates), plan.space,
                                  world.keys("encode", cohort.round, ids), state.memory["encode"].at_clients(ids),
                                  e.local.travels(world, state))
    round.update("encode", PartState(codec.own))
    payload = round.run(Point.SEND, payload)
    statistics = buffers.after_training(round, trained.end)
    return ClientResults(payload, round.writes, e.distribute.kept_at_client(world, trained.end), trained.loss,
                         client_answers(plan, cohort, trained.end), statistics, trained.metrics, round.sent,
                         trained.outputs, round.scratch.get(("", ""), {}).get("unmasked"))
