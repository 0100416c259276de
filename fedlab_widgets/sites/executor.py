"""The server's side of a run on sites: what the engine would compute on clients, it asks them for."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, cast

import torch
from pydantic import Field
from torch import Tensor

from ..core.errors import BadInput
from ..core.events import Event, RoundEnded, Warned
from ..core.federation import Connection
from ..core.round_state import Round, Write
from ..core.spec.part import Spec
from ..core.text import listed
from ..core.types import Cohort, Payload, RunState, Stop, Tables
from ..core.world import World
from ..engine.client_side import ClientResults
from ..engine.communication import wire
from ..engine.execution.executors import Absent, Executor, PlaceLost
from ..engine.plan import SITE_UPDATES, Plan
from ..engine.site_counts.named_tensors import Tensors, under
from ..engine.site_counts.noise_margins import with_margins
from ..engine.site_counts.totals import reply_shapes
from ..parts.task.site_tables import AtSites
from .messages import MAX_BYTES, Request, Step, downloads, experiment_id, pack, thresholds
from .questions import STEPS, asked, widths
from .roster import Cause, Question, Roster, Transport
from .server_parts import as_sent


class Patience(Spec):
    """The arguments of `Sites.executor`."""

    deadline: float = Field(gt=0, le=86_400)
    minimum: int | None = Field(ge=1)
    approval: float = Field(ge=0)


class OnSites(Executor):
    """Trains on the sites of the study with the fingerprint `study`. Each run gets its own copy from `settled`."""

    chunk = 1

    def __init__(self, transport: Transport, study: str, patience: Patience, cause: Cause) -> None:
        self.remote, self._study, self._patience, self._roster = self, study, patience, Roster(transport, cause)
        self._latest, self._waited, self._accepted = self, 0.0, False
        self._replies: dict[tuple[int, Step], tuple[int, Tensors]] = {}   # each site's latest, with its key
        self._epsilons: dict[int, float] = {}
        self._notes: dict[str, None] = {}

    def settled(self, world: World) -> OnSites:
        if not world.task.at_sites or cast(AtSites, world.task).of.sha256 != self._study:
            raise BadInput(f"task = {world.task._title} is not that of this study's sites; use task=study.task, or "
                           "omit the executor for a simulation")
        if (absent := cast(AtSites, world.task).of.left_out) and not self._patience.minimum:
            raise BadInput(f"the task lacks {listed(absent)}, whose counts have not arrived; take study.task again "
                           f"once all sites are connected, or train with study.executor(minimum={world.clients})")
        if (self._patience.minimum or 0) > world.clients:
            raise BadInput(f"minimum = {self._patience.minimum} exceeds the {world.clients} sites; lower it")
        if 4 * world.layout.total * world.dtype.itemsize > MAX_BYTES:
            raise BadInput(f"net has {world.layout.total:,} parameters; on sites, use a model of at most 64 MB")
        self._latest = OnSites(self._roster.transport, self._study, self._patience, self._roster.cause)
        return self._latest

    def path(self, plan: Plan) -> Plan:
        return plan

    def map(self, work: Callable[[Cohort], Any], cohort: Cohort) -> Iterator[Any]:
        raise BadInput("sites run no code that they are sent; try this in a simulation")

    def describe(self) -> dict:
        return {"executor": "sites", "path": "on sites", "chunk": 1, **dict(self._patience)}

    def connections(self, names: Sequence[str]) -> tuple[Connection, ...]:
        return tuple(map(self._latest._roster.connection, names))

    def answers(self, round: Round, part: Any, ids: Tensor) -> Tensor:
        plan = round.plan
        step, place = next((step, i) for step in STEPS.values() for i, (each, _) in enumerate(asked(plan, step))
                           if each == part)
        sizes = widths(plan, step)
        if step == "answer":
            rows = [reply["answers"] for _, reply in self._of_cohort(round, step)]
        else:
            replied = self._ask(plan, round.state, dict.fromkeys(ids.tolist(), (step,)), {}, round.stop)
            rows = [self._replies[i, step][1]["answers"] if i in replied else torch.zeros(1, sum(sizes))
                    for i in ids.tolist()]
        return torch.cat(rows).split(sizes, dim=1)[place]

    def updates(self, round: Round) -> Iterator[ClientResults]:
        # The key is committed with the round, so a site's state advances exactly if its update was used.
        return iter([ClientResults(Payload(under("payload", reply), reply["bytes"]),
                                   [Write(*SITE_UPDATES, i[None], torch.tensor([[key]]))], None,
                                   reply["loss"], buffers=_buffers(round.plan, reply),
                                   sent={kind: [t] for kind, t in under("sent", reply).items()})
                     for i, (key, reply) in zip(round.cohort.ids, self._of_cohort(round, "train"), strict=True)])

    def reported(self, events: list[Event]) -> list[Event]:
        ended = cast(RoundEnded, events[-1])
        if self._notes:   # so that a sweep's table shows it
            events = [Warned(ended.round, "this run is not comparable with one on all sites", mark="had absent sites"),
                      *events]
        events = [*(Warned(ended.round, note) for note in self._notes), *events[:-1],
                  replace(ended, seconds=max(ended.seconds, self._waited))]
        self._waited, self._notes = 0.0, {}
        return events

    def measure(self, plan: Plan, state: RunState, stop: Stop) -> Tables:
        e, world = plan.experiment, plan.world
        steps: dict[int, tuple[Step, ...]] = dict.fromkeys(range(world.clients), ("evaluate",))
        # The same trip begins the next round, unless early stopping could waste the privacy that it costs.
        if state.round < e.rounds and not (e.is_private and e.evaluate.monitored):
            first: Step = "answer" if asked(plan, "answer") else "train"
            if first == "answer" or not asked(plan, "initial"):   # training needs the reply to any statistic
                steps |= dict.fromkeys(e.schedule.next(world, state)[0].ids.tolist(), ("evaluate", first))
        extras = {i: thresholds(state, i) for i in steps} if state.round == e.rounds else {}
        replies = {i: self._replies[i, "evaluate"][1] for i in self._ask(plan, state, steps, extras, stop)}
        figures = {"site_epsilon": max(self._epsilons.values())} if e.is_private else {}
        return with_margins(plan, state, replies, figures)

    def _of_cohort(self, round: Round, step: Step) -> list[tuple[int, Tensors]]:
        ids, told = round.cohort.ids.tolist(), round.cohort.told
        extras = {} if told is None else {i: {"told": row[None]} for i, row in zip(ids, told, strict=True)}
        replied = self._ask(round.plan, round.state, dict.fromkeys(ids, (step,)), extras, round.stop)
        if len(replied) < len(ids):
            raise Absent(torch.tensor([i in replied for i in ids]))
        return [self._replies[i, step] for i in ids]

    def _ask(self, plan: Plan, state: RunState, steps: Mapping[int, tuple[Step, ...]], extras: Mapping[int, Tensors],
             stop: Stop) -> list[int]:
        if not self._accepted:   # a run that cannot start must cost no site anything
            self._roster.experiment = experiment_id(as_sent(plan.experiment))
            self._trip(plan, state, dict.fromkeys(range(plan.world.clients), ("consent",)), {}, stop)
            self._accepted, self._waited, self._notes = True, 0.0, {}
        return self._trip(plan, state, steps, extras, stop)

    def _trip(self, plan: Plan, state: RunState, steps: Mapping[int, tuple[Step, ...]], extras: Mapping[int, Tensors],
              stop: Stop) -> list[int]:
        names, began = plan.world.data.client_names, time.perf_counter()
        questions = {names[i]: self._question(plan, state, i, steps[i], extras.get(i, {})) for i in steps}
        resting = set(names) - questions.keys() - self._roster.skipped   # not sampled, and not known to be absent
        needed = min((self._patience.minimum or len(names)) - len(resting), len(questions))
        try:
            replied = self._roster.ask(questions, needed, self._patience.deadline, self._patience.approval, stop,
                                       optional=() if self._accepted else names)
        except PlaceLost as lost:
            if not (self._accepted or state.round):
                raise PlaceLost(f"{lost}. No site was asked to train, so this attempt cost no privacy") from None
            raise PlaceLost(f"{lost}. Finished rounds are kept; continue with "
                            "run.resume(executor=study.executor()), if need be with a lower minimum") from None
        self._waited += time.perf_counter() - began
        self._notes |= dict.fromkeys(f"{self._roster.excuse(name)}; training and metrics omit it while it is absent"
                                     for name in questions if name not in replied)
        return [*map(names.index, replied)]

    def _question(self, plan: Plan, state: RunState, site: int, steps: tuple[Step, ...], extras: Tensors) -> Question:
        parent = int(state.memory[SITE_UPDATES[0]].own[SITE_UPDATES[1]].gather(torch.tensor([site])))
        request = Request(steps=steps, experiment=as_sent(plan.experiment).to_json(), round=state.round, parent=parent)
        tensors = {} if "consent" in steps else downloads(state) | extras
        keys = {step: request.key(step, tensors) for step in steps}

        def receive(header: dict[str, Any], reply: Tensors) -> None:
            self._epsilons[site] = float(header.get("epsilon", math.inf))
            self._replies |= {(site, step): (keys[step], _checked(plan, state, step, under(step, reply)))
                              for step in steps}

        return Question(pack(request.model_dump(), tensors), receive,
                        lambda: all(self._replies.get((site, step), (None,))[0] == keys[step] for step in steps))


def _buffers(plan: Plan, reply: Tensors) -> Tensor | None:
    """All running statistics [1, Q], with zeros for those that stay at the site."""
    layout = plan.world.layout
    return layout.buffer_columns(("*",)).take(plan.shared_buffers.put(reply["buffers"])) if layout.buffers else None


def _checked(plan: Plan, state: RunState, step: Step, reply: Tensors) -> Tensors:
    """Raises if a reply has the wrong form, so that one faulty site does not end the run."""
    e, world, found = plan.experiment, plan.world, dict(reply)
    shapes: dict[str, tuple[int, ...]] = {}
    if step == "evaluate":
        shapes = reply_shapes(plan)
    elif step in STEPS.values():
        shapes = {"answers": (1, sum(widths(plan, step)))}
    elif step == "train":
        shapes = {"bytes": (1,), "loss": (1,), "update": (1, plan.space.width)}
        if world.layout.buffers:
            shapes["buffers"] = (1, plan.shared_buffers.width)
        found["update"] = wire.decoded(e.encode, under("payload", reply), plan.space, world.dtype,
                                       e.local.travels(world, state))
    if any(found[name].shape != shape for name, shape in shapes.items()):
        raise ValueError(step)
    return reply
