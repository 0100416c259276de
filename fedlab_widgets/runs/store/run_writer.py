"""Writes the events and checkpoints of a run to its folder."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...core.events import Checkpointed, Event, Failed, Stopped
from ...core.machine import short_of_memory
from ...core.types import RunState
from ...core.user_code.user_errors import location, user_traceback
from ...engine.completed import Completed
from ...engine.execution.executors import PlaceLost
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
        self._unsaved: RunState | None = None  # of a recorded round that could not be recomputed
        self._checkpoint_time = time.monotonic()
        self._checkpoint_duration = 0.0

    def write(self, event: Event, state: RunState | None) -> Iterator[Event]:
        """Write one step of the engine's loop.

        Args:
            event: The event. It is not written again if the folder has it.
            state: The state that may be saved after it, if there is one.

        Yields:
            The event as the folder has it, with any warning about it before, and any `Checkpointed` after.

        Raises:
            Mismatch: If the event contradicts a recorded one.
        """
        layout = self._plan.world.layout
        self._has_ended = isinstance(event, (Stopped, Failed))
        if self._has_ended and state is not None:
            self._folder.keep(state, layout)  # first, so that whoever reads "finished" finds the last state

        if isinstance(event, Completed):
            if event.is_best and self._plan.experiment.evaluate.keeps_best:
                self._folder.keep(event.state, layout, BEST)
        elif repeat := self._replay.repeat_of(event):
            event = repeat.event
            if repeat.warning:
                self._folder.record(repeat.warning)
                yield repeat.warning
        else:
            self._folder.record(event)

        if state is not None:
            self._round = state.round
        if state is None or self._has_ended:
            yield event
            return
        if self._plan.world.has_secret_noise:  # no round can be recomputed, so each is saved before it is shown
            self._unsaved = state
            self._folder.keep(state, layout)
            self._unsaved = None
            self._checkpoint_time = time.monotonic()
        yield event
        yield from self._checkpoint_if_due(state)

    def write_interruption(self) -> None:
        """Record that the run was interrupted, unless it had ended."""
        if self._unsaved is not None:
            self._folder.keep(self._unsaved, self._plan.world.layout)
        if not self._has_ended:
            self._folder.record(Stopped(self._round, "interrupted"))

    def write_failure(self, error: Exception) -> Failed:
        """Record that the run has failed with `error`, and return the event."""
        failure = _failure(self._round, error)
        self._folder.record(failure)
        return failure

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
