"""Real sites, which hold their own samples and may fail to reply."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import torch

from ...core.events import Event
from ...core.round_state import Round
from ...core.types import Cohort, RunState, Tables
from ..execution.executors import Absent, Remote
from .base import Backend

if TYPE_CHECKING:
    from ..client_side import ClientResults


class RealSites(Backend):
    """Clients on other machines, which the executor's `remote` reaches."""

    @property
    def _remote(self) -> Remote:
        assert self._executor.remote is not None
        return self._executor.remote

    def invite(self, state: RunState, cohort: Cohort, consult: Callable[[Round], None]) -> Round:
        while True:
            round = self._new_round(state, cohort)
            try:
                consult(round)
                self._remote.updates(round)  # only its update shows that a site takes part; `train` reuses the replies
                return round
            except Absent as absence:  # begin again, with those sites as dropouts
                (has_replied,) = absence.args
                present = round.cohort.ids[has_replied]
                cohort = cohort[torch.isin(cohort.ids, present)]

    def train(self, group: Round) -> Iterator[ClientResults]:
        return self._remote.updates(group)

    def measure(self, state: RunState, test_each: bool) -> Tables:
        return self._remote.measure(self.plan, state, self._stop)

    def report(self, events: list[Event]) -> list[Event]:
        return self._remote.reported(events)
