"""Simulated clients with one global model, on this machine or on a cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from ...core.round_state import Round
from ...core.types import Cohort, RunState, Tables
from ..client_side import ClientResults, train_chunk
from ..metrics.evaluation import measure
from .base import Backend


class Simulation(Backend):
    """Clients whose samples are in the plan. The executor trains them in chunks."""

    def invite(self, state: RunState, cohort: Cohort, consult: Callable[[Round], None]) -> Round:
        round = self._new_round(state, cohort)
        with self._executor.shrinking(len(cohort)):
            consult(round)
        return round

    def train(self, group: Round) -> Iterator[ClientResults]:
        work = partial(train_chunk, self._executor.path(self.plan), group.state, self._stop)
        return self._executor.map(work, group.cohort)

    def measure(self, state: RunState, test_each: bool) -> Tables:
        if self.plan.experiment.task.has_noisy_counts:
            from ..site_counts import preview  # most runs need nothing of real sites

            return preview.measure(self.plan, state)
        crew = self._executor.crew
        return measure(self.plan, state, crew.blocks if crew else None, test_each)
