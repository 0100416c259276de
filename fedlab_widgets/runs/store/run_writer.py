"""Writes the events and checkpoints of a run to its folder."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.events import Checkpointed, Event, Failed, Stopped, Warned
from ...core.machine import short_of_memory
from ...core.types import RunState
from ...core.user_code.user_errors import location, user_traceback
from ...engine.completed import Completed
from ...engine.execution.executors import PlaceLost
from ...engine.metrics.early_stopping import Monitor
from .run_folder import BEST, RunFolder

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from .replay import Replay

CHECKPOINT_SECONDS = 2.0  # of work between two checkpoints, at least
CHECKPOINT_SHARE = 0.1  # of the run's time that checkpoints may take


class OutOfMemory(str):
    """The text of a failure that another process may not have."""


class RunWriter:
    """Writes what a run does from its start, or from where it is resumed.

    Args:
        folder: The run's folder, locked by the caller.
        plan: The run's plan.
        replay: The events that the folder has already.
        round: The round of the state that the run continues from.
    """

    def __init__(self, folder: RunFolder, plan: Plan, replay: Replay, round: int) -> None:
        self._folder = folder
        self._plan = plan
        self._replay = replay
        self._round = round  # of the latest state that could be saved
        self._has_ended = False
        self._held: list[Event] = []  # of a round with secret noise, until it is committed
        self._checkpoint_time = time.monotonic()
        self._checkpoint_duration = 0.0

    def write(self, event: Event, state: RunState | None) -> Iterator[Event]:
        """Write one step of the engine's loop.

        A round with secret noise cannot be recomputed, and a second attempt would be a second release. So nothing of
        it is written or passed on until its state arrives, and its events and checkpoint are committed together.

        Args:
            event: The event. It is not written again if the folder has it.
            state: The state that may be saved after it, if there is one.

        Yields:
            The events as the folder has them, with any warning about one before it, and any `Checkpointed` after.

        Raises:
            Mismatch: If the event contradicts a recorded one.
        """
        if isinstance(event, (Stopped, Failed)):
            yield from self._end(event, state)
        elif state is None and (self._held or self._must_wait(event)):
            self._held.append(event)
        elif state is None:
            yield from self._record([event])
        elif self._plan.world.has_secret_noise:
            yield from self._commit(event, state)
        else:
            events = self._record([event])
            self._round = state.round
            yield from events
            yield from self._checkpoint_if_due(state)

    def complete_best(self, state: RunState, known: Sequence[Event]) -> None:
        """Save the state that a run resumes from as its best, if the run ended between a commit and that."""
        e = self._plan.experiment
        if self._plan.world.has_secret_noise and e.evaluate.keeps_best and state.round:
            monitor = Monitor(e.evaluate, known, e)
            if monitor.best_round == state.round:
                self._keep_best(state)

    def write_interruption(self) -> None:
        """Record that the run was interrupted, unless it had ended."""
        if not self._has_ended:
            self._folder.record(Stopped(self._last_round(), "interrupted"))

    def write_failure(self, error: Exception) -> Failed:
        """Record that the run has failed with `error`, and return the event."""
        failure = _failure(self._last_round(), error)
        self._folder.record(failure)
        return failure

    def _must_wait(self, event: Event) -> bool:
        is_retry = isinstance(event, Warned) and event.chunk  # the system may kill the run before the round ends
        return self._plan.world.has_secret_noise and getattr(event, "round", 0) > self._round and not is_retry

    def _commit(self, last: Event, state: RunState) -> list[Event]:
        events, self._held = [*self._held, last], []
        shown, new = self._matched(events)
        self._folder.keep(state, self._plan.world.layout, events=new)
        self._round = state.round
        self._write(new, shown)
        return shown

    def _end(self, event: Stopped | Failed, state: RunState | None) -> list[Event]:
        if state is not None:  # first, so that whoever reads "finished" finds the last state
            is_finished = isinstance(event, Stopped) and event.reason == "finished"
            self._folder.keep(self._without_keys(state) if is_finished else state, self._plan.world.layout)
            self._round = state.round
        self._has_ended = True
        return self._record([event])

    def _record(self, events: list[Event]) -> list[Event]:
        shown, new = self._matched(events)
        self._write(new, shown)
        return shown

    def _matched(self, events: list[Event]) -> tuple[list[Event], list[Event]]:
        """The events to pass on, and those of them that the log lacks."""
        shown: list[Event] = []
        new: list[Event] = []
        for event in events:
            repeat = self._replay.repeat_of(event)
            if repeat and repeat.warning:
                shown.append(repeat.warning)
                new.append(repeat.warning)
            shown.append(repeat.event if repeat else event)
            if not (repeat or isinstance(event, Completed)):
                new.append(event)
        return shown, new

    def _write(self, new: list[Event], shown: list[Event]) -> None:
        for event in new:
            self._folder.record(event)
        for event in shown:
            if isinstance(event, Completed) and event.is_best and self._plan.experiment.evaluate.keeps_best:
                self._keep_best(event.state)

    def _keep_best(self, state: RunState) -> None:
        self._folder.keep(self._without_keys(state), self._plan.world.layout, BEST)

    def _without_keys(self, state: RunState) -> RunState:
        """The state for a checkpoint that will not train further, from which no secret noise can be drawn again."""
        mechanism = self._plan.experiment.privatise
        if mechanism is None or not self._plan.world.asks_for_secrecy:
            return state
        return replace(state, memory=state.memory | {"privatise": mechanism._without_key(state.memory["privatise"])})

    def _last_round(self) -> int:
        """That of the latest state that could be saved. An interruption may have come in the middle of a commit."""
        self._folder.repair()
        is_committed = self._plan.world.has_secret_noise and self._folder.has_checkpoint
        return self._folder.checkpoint_round() if is_committed else self._round

    def _checkpoint_if_due(self, state: RunState) -> Iterator[Checkpointed]:
        start = time.monotonic()
        interval = max(CHECKPOINT_SECONDS, self._checkpoint_duration / CHECKPOINT_SHARE)
        if start - self._checkpoint_time < interval:
            return
        is_written = self._folder.keep(state, self._plan.world.layout, optional=True)
        self._checkpoint_time = time.monotonic()
        self._checkpoint_duration = self._checkpoint_time - start
        if is_written:
            checkpoint = Checkpointed(state.round, self._checkpoint_duration)
            self._folder.record(checkpoint)
            yield checkpoint


def is_lack_of_resources(error: Exception) -> bool:
    """Whether memory or remote workers ran out. The run then ends with an event, and not with the exception."""
    return short_of_memory(error) or isinstance(error, PlaceLost)


def _failure(round: int, error: Exception) -> Failed:
    if short_of_memory(error):
        cause = str(error).splitlines()[0] if str(error) else "allocation failed"
        fix = "use executor=fl.Stacked(chunk=1, workers=1), a smaller model or batch size, or fewer clients per round"
        return Failed(round, OutOfMemory(f"out of memory ({cause}); {fix}"))
    if isinstance(error, PlaceLost):
        return Failed(round, str(error))
    message = f"{type(error).__name__}: {error}"
    frames = user_traceback(error) or None
    if frames and (place := location(error)):
        message += f" ({place.rstrip('.').lower()})"
    return Failed(round, message, frames)
