"""The part of a run's state that some clients need in another process."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.types import Cohort, PartState, RunState

if TYPE_CHECKING:
    from ..plan import Plan

READ = ("local", "encode", "personalise", "distribute", "buffers")   # the state that clients always read


def _read(plan: Plan, state: RunState) -> dict[str, PartState]:
    """The state that clients read: that of their own slots, and what stages on clients ask for."""
    found = {place: state.memory[place] for place in READ}
    for stage in plan.pipeline.on_clients:
        whole = state.memory.get(stage.place, PartState())
        names = whole.own if stage.reads is None else [stage.prefix + name for name in stage.reads]
        needed = PartState({name: whole.own[name] for name in names if name in whole.own}, whole.shared)
        found[stage.place] = found.get(stage.place, PartState()) | needed
    return found


def shared_state(plan: Plan, state: RunState) -> RunState:
    """A state without clients' own rows and what only the server reads."""
    return replace(state, own=None, memory={p: PartState({}, m.shared) for p, m in _read(plan, state).items()})


def own_state(plan: Plan, state: RunState, some: Cohort) -> tuple[Tensor | None, dict[str, dict[str, Tensor]]]:
    """The own rows of some clients: those kept at home, and those of each memory."""
    return (None if state.own is None else state.own.gather(some.ids),
            {p: m.of(some.ids).own for p, m in _read(plan, state).items()})


@dataclass(frozen=True)
class Rows:
    """A table of which only the rows [C, D] of clients ids [C], ascending, have come along."""

    ids: Tensor
    rows: Tensor

    @property
    def fill(self) -> Tensor:
        return self.rows[0]

    def gather(self, ids: Tensor) -> Tensor:
        return self.rows[torch.searchsorted(self.ids, ids).to(self.rows.device)]


def with_own(state: RunState, some: Cohort, kept: Tensor | None, own: dict[str, dict[str, Tensor]]) -> RunState:
    """Join `shared_state` and `own_state`."""
    table: Any = Rows
    return replace(state, own=None if kept is None else table(some.ids, kept),
                   memory={p: PartState({n: table(some.ids, r) for n, r in own[p].items()}, m.shared)
                           for p, m in state.memory.items()})
