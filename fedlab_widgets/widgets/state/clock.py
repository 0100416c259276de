"""The thread that keeps a lab up to date while it trains."""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Callable

from ...core.errors import BadInput
from ...core.language import speaking
from ...core.random import turns
from ...core.threads import aside, ending
from ...runs.run import Run
from .lab_state import LabState
from .phase import Phase

HERTZ = 10
EAGER_HERTZ = 40  # until a run has its first result
FULL_SPEED_HERTZ = 4  # during a run that is not slowed down for watching, with which drawing competes


class Clock:
    """Each tick advances the state, and then lets the views draw what has been trained. They draw without its lock."""

    def __init__(self, state: LabState) -> None:
        self._state = state
        self._listeners: tuple[Callable[[], object], ...] = ()
        self._is_due = threading.Event()
        self._ticks = 0
        self._is_closed = False
        state.observe(lambda _: self._is_due.set(), ["changes", "rewound", "client", "criterion", "shows_all"])

    def on_tick(self, listener: Callable[[], object]) -> None:
        self._listeners = (*self._listeners, listener)

    def start(self) -> None:
        aside(self._run, name="fedlab board")

    def close(self) -> None:
        with self._state.mutex:
            self._is_closed = True
        self._is_due.set()

    def tick(self) -> None:
        state = self._state
        with state.mutex, state.reporting():
            if self._is_closed:  # another lab may have its history now
                return
            state.advance()
        for listener in self._listeners:
            with state.reporting():
                listener()
        self._ticks += 1

    async def wait(self, timeout: float | None) -> Run | None:
        """Wait until training has ended and is drawn. Raises its error, or TimeoutError after so many seconds."""
        state, end = self._state, time.monotonic() + (timeout or math.inf)
        drawn = math.inf
        while (state.is_busy or self._ticks < drawn) and not self._is_closed:
            if state.is_busy:
                drawn = math.inf
                if time.monotonic() > end:
                    raise TimeoutError(f"the run is still in progress after {timeout} s")
            else:
                drawn = min(drawn, self._ticks + 2)  # the tick that is under way may not have taken up the end yet
                self._is_due.set()
            turns.give_way()  # this may be another loop than the kernel's
            await asyncio.sleep(0.02)
        entry, curves = state.selected_run, state.selected_curves
        if error := state.error or (entry and entry.runner.error):
            raise error
        if curves and curves.problem:
            raise BadInput(curves.problem)
        if entry and entry.runner.phase is Phase.FAILED:
            raise RuntimeError(entry.runner.problem)
        return state.run

    def _run(self) -> None:
        with speaking(self._state.language):
            while not (self._is_closed or ending()):
                self._is_due.wait(1 / self._hertz())
                self._is_due.clear()
                self.tick()

    def _hertz(self) -> float:
        entry = self._state.trainer.current
        if entry is None:
            return FULL_SPEED_HERTZ if self._state.is_busy else HERTZ
        if self._state.is_live and self._state.round < 2:
            return EAGER_HERTZ
        return FULL_SPEED_HERTZ if entry.runner.phase is Phase.RUNNING and not entry.runner.seconds_a_round else HERTZ
