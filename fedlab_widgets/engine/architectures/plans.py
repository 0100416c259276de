"""One ordinary plan, state and round for each architecture, so that no part needs to know of the others."""

import glob
from collections.abc import Callable, Iterator
from dataclasses import dataclass, fields, replace
from functools import cached_property, partialmethod
from typing import Any, Self

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.layout import HEAD
from ...core.net_kinds import kinds_of, named_for, with_kinds
from ...core.round_state import Round, Work
from ...core.spec.problem import Problem, problems_of, refuse
from ...core.types import Cohort, PartState, RunState
from ...core.world import PersonalWorld, World
from ...experiments.incompatibilities import misfits
from ...parts.schedule.participation import Participation
from ..communication import transfers
from ..model import buffers
from ..model.model_outputs import with_head
from ..plan import Plan, begin, checked

COMMON = ("task", "partition", "schedule", "network", "attack", "evaluate")   # the slots that concern all clients
CLOCKS = ("schedule", "network")   # the places of the state that all architectures share


@dataclass(frozen=True)
class Architecture(Plan):
    """The plan of the clients with model `kind`, which lies at `columns` of the whole run's flat model."""

    kind: int = 0
    columns: Any = None

    @cached_property
    def participation(self) -> Participation:
        whole, own = self.experiment.participation(self.world.clients), self.world.eligible
        return Participation(own, whole.rate, whole.sampling, whole.exact and whole.rate == 1,
                             whole.sampled * len(own) / len(whole.eligible))

    def parts(self) -> Iterator[tuple[str, Any]]:
        return ((path, part) for path, part in super().parts() if not path.startswith(COMMON))

    def state_in(self, whole: RunState) -> RunState:
        suffix = named_for("", self.kind)
        own = {place.removesuffix(suffix): m for place, m in whole.memory.items() if place.endswith((suffix, *CLOCKS))}
        return replace(whole, model=whole.model[self.columns], own=own.pop("kept").own.get("layers"), memory=own)

    def round_in(self, whole: Any) -> Round:
        def on_clients(work: Work, state: RunState,
                       some: Cohort) -> Iterator[Any]:   # workers hold the whole run's plan
            return whole.on_clients(lambda plan, *others: work(plan.architectures[kind], *others), state, some)

        kind, cohort = self.kind, whole.cohort
        asked = cohort.sampled[kinds_of(whole.plan.world.net, cohort.sampled) == kind]
        own = replace(cohort[torch.isin(cohort.ids, asked)], asked=asked, overhead=0,
                      invited=cohort.invited * len(asked) // max(len(cohort.sampled), 1))
        return Round(self, self.state_in(whole.state), own, on_clients, whole.chunk, stop=whole.stop)


class MixedPlan(Plan):
    """The plan of the whole run. Its flat model holds the global models of all architectures."""

    @classmethod
    def of(cls, plan: Plan) -> Self:
        return cls(**{field.name: getattr(plan, field.name) for field in fields(plan)})

    @cached_property
    def architectures(self) -> tuple[Architecture, ...]:
        return tuple(self._architecture(*each) for each in enumerate(self.experiment.net.client_nets))

    @cached_property
    def pipeline(self) -> Any:   # the architectures run the stages; those on clients tell workers what state to fetch
        whole = super().pipeline
        return replace(whole, stages={point: some if point.on_client else () for point, some in whole.stages.items()})

    def _architecture(self, kind: int, net: Any) -> Architecture:
        e, (world, columns) = self.experiment.model_copy(update={"net": net}), self.world.of_kind(kind)
        eligible, liars, panel = (ids[kinds_of(self.world.net, ids) == kind]
                                  for ids in (torch.tensor(world.eligible), self.liars, self.panel))
        patterns, withheld = e.distribute.kept(world.layout), e.local.withheld_tensors(world)
        layout = (with_head(world) if HEAD in patterns else world).layout
        read_only = tuple(name for name in layout.buffer_names if name in withheld or name in layout.server_buffers)
        world = replace(world, layout=replace(layout, server_buffers=read_only), eligible=tuple(eligible.tolist()),
                        sent=layout.columns((*patterns, *map(glob.escape, withheld)), outside=True))
        one = Architecture(e, world, e.local.gives(world), e.local.meant(world), self.ledger, 0.0, liars, panel, (),
                           buffers.columns(e, world, True), buffers.columns(e, world, False), kind, columns)
        return replace(one, expected=one.participation.total_weight(world, e.aggregate), is_compared=self.is_compared,
                       evaluation_interval=self.evaluation_interval)

    def parts(self) -> Iterator[tuple[str, Any]]:
        return ((path, part) for path, part in super().parts() if path == "net" or path.startswith(COMMON))

    def each(self, state: RunState) -> list[tuple[Any, RunState]]:
        return [(one, one.state_in(state)) for one in self.architectures if one.world.eligible]

    def joined(self, whole: RunState, states: dict[int, RunState]) -> RunState:
        model, memory = whole.model.clone(), dict(whole.memory)
        for kind, state in states.items():
            model[self.architectures[kind].columns] = state.model
            places = state.memory | {"kept": PartState({} if state.own is None else {"layers": state.own})}
            memory |= {named_for(place, kind): value for place, value in places.items() if place not in CLOCKS}
        return replace(whole, model=model, memory=memory)

    def figures(self, state: RunState) -> dict[str, float]:
        return super().figures(state) | {named_for(name, one.kind): value for one, its in self.each(state)
                                         if len(one.panel) for name, value in one.figures(its).items()}

    def _by_client(self, read: Callable[..., Any], state: RunState, ids: Tensor) -> Iterator[tuple[Architecture, Any]]:
        plans = (self.architectures[kind] for kind in kinds_of(self.world.net, ids).tolist())
        return ((one, read(one, one.state_in(state), i[None])) for one, i in zip(plans, ids, strict=True))

    def models(self, state: RunState, ids: Tensor, read: Callable[..., Tensor] = Plan.models) -> Tensor:
        rows = state.model.repeat(len(ids), 1)
        for at, (one, weights) in enumerate(self._by_client(read, state, ids)):
            rows[at, one.columns] = weights[0]
        return with_kinds(self.world.net, rows, ids)

    start_models: Any = partialmethod(models, read=Plan.start_models)

    def predictors(self, state: RunState, ids: Tensor) -> tuple[World, Tensor]:
        if not self.experiment.local.has_personal_modules:
            return super().predictors(state, ids)
        own = [reader.module(rows[0]) for _, (reader, rows) in self._by_client(Plan.predictors, state, ids)]
        return PersonalWorld(**vars(self.world.as_plain("own modules")), modules=own), torch.arange(len(ids))[:, None]


def begin_each(plan: Any) -> RunState:
    world, schedule = plan.world, plan.experiment.schedule
    with plan.seeded("initial state", 0, 0, schedule):
        clocks = {"schedule": schedule.init(world), "network": transfers.initial_network_state(plan)}
    return plan.joined(RunState(world.flattened(world.net), None, clocks),
                       dict(enumerate(map(begin, plan.architectures))))


def mixed(plan: Plan, stored: bool) -> Plan:
    """The plan as a `MixedPlan`, with every architecture checked as a run of its own. Raises BadInput."""
    whole = checked(MixedPlan.of(plan), stored)
    layouts, notes = [one.world.layout for one in whole.architectures], [*whole.notes]
    refuse(Problem(f"distribute.layers = {pattern!r} matches no layer of any model",
                   f"the first has the trainable tensors {', '.join(layouts[0].names)}", "distribute net")
           for pattern in plan.experiment.distribute.kept(layouts[0])
           if not any(each.columns((pattern,)).width or each.buffer_columns((pattern,)).width for each in layouts))
    for one in (one for one in whole.architectures if one.world.eligible):
        where = f"among the {len(one.world.eligible)} clients with model {one.kind}: "
        try:
            refuse(misfits(one.experiment))
            own = checked(replace(one, panel=plan.panel), stored).notes
            notes += (_prefixed(where, each) for each in own if each not in notes)
        except BadInput as error:
            refuse(type(p)(where + p.text, p.fix, (*p.paths, "net"), p.changes) for p in problems_of(error))
    return replace(whole, notes=tuple(notes))


def _prefixed(where: str, notice: str) -> str:
    """A note stays a note, and a warning keeps its fix."""
    if isinstance(notice, Problem):
        return Problem(where + notice.text, notice.fix, notice.paths)
    return type(notice)(where + notice)
