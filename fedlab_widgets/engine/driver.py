"""Takes a run from one state to the next, for the loop over rounds and for whatever recomputes a run."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..core.data.read_ahead import loader_workers
from ..core.events import Event, Warned
from ..core.types import Interrupted, RunState, Stop, never
from ..core.user_code.user_errors import located
from ..parts.partition.changing import changing, in_round
from .backends import Backend, backend_for
from .execution.executors import Executor, TooBig
from .execution.hook_seeds import HookSeeds
from .execution.retries import with_plain_fallback
from .model.model_changes import ModelWatch
from .recording.round_recorder import RoundRecorder
from .round import run_round

if TYPE_CHECKING:
    from .completed import Uploads
    from .plan import Plan


class Driver:
    """Holds what changes between the rounds of a run.

    Args:
        plan: The run's plan. It is replaced when the data or the user's model change, or a fast path fails.
        state: The state to continue from. Each round replaces it.
        executor: The result of `Executor.settled`. It is replaced by one with smaller chunks if memory is short.
        stop: Returns true when the user has asked to stop.

    Attributes:
        first_round: The number of the first round that this driver runs.
        fallback_reason: Why the run has left an optimised path, or "".
        uploads: The latest round's updates, if `train` was asked to keep them.
        loaders: A context that keeps the data loaders' processes alive. Enter it around all rounds.
        seeded: Gives a context that seeds the user's hooks during a named step.
    """

    def __init__(self, plan: Plan, state: RunState, executor: Executor, stop: Stop = never) -> None:
        foreground = threading.current_thread() is threading.main_thread()
        self.plan = replace(plan, world=replace(plan.world, foreground=foreground))
        self.state = state
        self.executor = executor
        self.stop = stop
        self.first_round = state.round + 1
        self.fallback_reason = ""
        self.uploads: Uploads | None = None
        self.loaders = loader_workers(plan.world.shards.x, plan.experiment.task.batching.workers)
        self.seeded = HookSeeds(plan.experiment, plan.world.device)
        on_other_machines = executor.crew is None  # only this machine's executors have a crew of worker processes
        self._watch = ModelWatch(self.plan, elsewhere=on_other_machines)
        self._events: list[Event] = []

    @property
    def backend(self) -> Backend:
        """Where the clients are, for the present plan and executor."""
        return backend_for(self.plan, self.executor, self.stop)

    def advance(self) -> Iterator[Event]:
        """Complete the next round without an evaluation, and yield its events with `RoundEnded` last."""
        yield from self.train()
        yield from self.events()

    def train(self, observe: bool = False) -> Iterator[Warned]:
        """Run the next round and replace `state`. As a generator, it runs only when it is iterated.

        Args:
            observe: Whether the user's callbacks see the run. The round's updates are then kept in `uploads`.

        Yields:
            A warning before each retry with a smaller chunk.

        Raises:
            Interrupted: If `stop` returned true.
            FloatingPointError: If the new weights are not finite.
        """
        number = self.state.round + 1
        self.uploads = None
        if partition := changing(self.plan.experiment.partition):
            with self.seeded("phase", partition.phase(number)):
                self.plan = in_round(self.plan, number)
        self.plan = self._watch.before_round(self.plan, self.state.model, observe)
        while True:  # with ever fewer clients per chunk, until the round fits into memory
            try:
                self._attempt(number, observe)
                return
            except TooBig as shortage:
                self.executor = shortage.smaller
                warning = Warned(number, str(shortage), shortage.smaller.chunk)
            yield warning  # outside the handler, which would hold on to what did not fit

    def events(self) -> list[Event]:
        """Hand over the latest round's events. They include what its evaluation has revealed, so ask after that."""
        warnings = [Warned(self.state.round, text) for text in self._watch.warnings()]
        return [*warnings, *self.backend.report(self._events)]

    @contextmanager
    def guard(self, plan: Plan) -> Iterator[Plan]:
        """A context for running the model. It gives `plan` without the fast paths that the model has outgrown."""
        with self._watch.running(plan) as valid_plan:
            self.plan = valid_plan
            yield valid_plan

    def _attempt(self, number: int, observe: bool) -> None:
        if self.stop():
            raise Interrupted
        with located(number), self.seeded("round", number):
            with_plain_fallback(self, number, partial(self._run_round, observe))

    def _run_round(self, observe: bool) -> None:
        recorder = RoundRecorder(keeps_uploads=observe)
        self.state, self._events = run_round(self.plan, self.state, self.executor, self.stop, recorder, self.guard)
        self.uploads = recorder.uploads
