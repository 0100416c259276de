"""What a round and its evaluation need from the place where clients train."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

from ...core.events import Event
from ...core.round_state import Round, Work
from ...core.types import Cohort, RunState, Stop, Tables

if TYPE_CHECKING:
    from ..client_side import ClientResults
    from ..execution.executors import Executor
    from ..plan import Plan

PlanGuard = Callable[["Plan"], AbstractContextManager["Plan"]]


class Backend(ABC):
    """The clients of a run, as the server sees them. By default, they form one group with one global model.

    Args:
        plan: The experiment with its data and model.
        executor: What computes the clients' work.
        stop: Returns true when the user has asked to stop.
        guard: A context around training, which gives the plan to train with.
    """

    def __init__(self, plan: Plan, executor: Executor, stop: Stop, guard: PlanGuard) -> None:
        self.plan = plan
        self._executor = executor
        self._stop = stop
        self._guard = guard

    @abstractmethod
    def invite(self, state: RunState, cohort: Cohort, consult: Callable[[Round], None]) -> Round:
        """Begin the round after `state` with those of `cohort` that reply, and call `consult` on it."""

    @contextmanager
    def training(self, round: Round) -> Iterator[Iterable[Round]]:
        """A context for the steps from sending to aggregation. It gives the round of each group.

        Raises:
            TooBig: If memory ran out, and a retry with fewer clients per chunk may succeed.
        """
        with self._executor.shrinking(len(round.cohort)), self._guard(self.plan) as plan:
            self.plan = plan
            yield [round]

    @abstractmethod
    def train(self, group: Round) -> Iterator[ClientResults]:
        """The results of a group's local training, chunk by chunk in cohort order."""

    @contextmanager
    def updating(self, round: Round) -> Iterator[Iterable[Round]]:
        """A context for the server's steps. It gives the round of each group.

        A backend with several groups commits them at the end, and merges their results into `round`.
        """
        yield [round]

    @abstractmethod
    def measure(self, state: RunState, test_each: bool) -> Tables:
        """Score the models of `state`. With `test_each`, personalised models are scored on the test set too."""

    def report(self, events: list[Event]) -> list[Event]:
        """A round's events, with what only the backend knows about it."""
        return events

    def _new_round(self, state: RunState, cohort: Cohort) -> Round:
        executor = self._executor
        on_clients = partial(_on_clients, self.plan, executor, self._stop)
        return Round(self.plan, state, cohort, on_clients, executor.chunk or 1, stop=self._stop, remote=executor.remote)


def _on_clients(
    plan: Plan, executor: Executor, stop: Stop, work: Work, state: RunState, cohort: Cohort
) -> Iterator[Any]:
    return executor.map(partial(work, executor.path(plan), state, stop), cohort)
