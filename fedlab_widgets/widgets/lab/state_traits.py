"""Traits that hold no value of their own, but read and change a lab's state, and the calls of their observers."""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from typing import Any

import traitlets

from ...core.random import turns
from ...runs.run import Run
from ..state.lab_state import LabState

Watched = tuple[traitlets.HasTraits, str]  # a trait, by its owner and name
LONGEST_POLL = 11.0  # seconds between two looks of a cell that only waits


class StateTrait(traitlets.TraitType):
    """A trait that works with `observe` and `link`. Its owner has a `_notifier`, which watches it.

    Args:
        read: Gives the value for the owner.
        write: Changes the owner's state, or raises BadInput and changes nothing.
        help: The docstring.
    """

    def __init__(self, read: Callable[[Any], Any], write: Callable[[Any, Any], None], help: str) -> None:
        super().__init__(allow_none=True, help=help)
        self._read, self._write = read, write

    def get(self, obj: Any, cls: Any = None) -> Any:
        return self._read(obj)

    def set(self, obj: Any, value: Any) -> None:
        self._write(obj, value)
        obj._notifier.deliver(with_runs=False)  # a live lab's cell may have yet to observe `run`


class Notifier:
    """Calls the user's observers of a lab and its controls. What they raise is shown, and ends nothing.

    An assignment calls them at once, as in any widget. Other changes wait for the event loop on which the lab was
    created, and are announced in the context of its cell. Without a running loop, the thread that made a change
    announces it.
    """

    def __init__(self, state: LabState, lab: traitlets.HasTraits) -> None:
        self._state, self._lab = state, lab
        self._thread, self._context = threading.get_ident(), copy_context()
        self._loop: asyncio.AbstractEventLoop | None = None
        with suppress(RuntimeError):
            self._loop = asyncio.get_running_loop()
        self._polled = -math.inf
        self._announced: dict[Watched, Any] = {}
        self._stale: deque[Watched] = deque()
        self._runs: deque[tuple[Run | None, Run]] = deque()  # changes of `run`, of which none may be skipped
        self._last_run = None if state.is_live else state.run  # a live lab announces even a run that it takes over
        state.observe(self._note_run, ["run", "changes"])

    def watch(self, owner: traitlets.HasTraits, name: str, trigger: str) -> None:
        """Announce a trait's latest value if it differs after the state's trait `trigger` has changed."""

        def note(_: object) -> None:
            if (owner, name) not in self._stale:
                self._stale.append((owner, name))
            self._schedule()

        with self._state.mutex:
            self._announced[owner, name] = getattr(owner, name)
            self._state.observe(note, trigger)

    def deliver(self, with_runs: bool = True) -> None:
        """Call the observers of what has changed, on this thread."""
        with self._state.mutex:  # `link` raises if the value moves on during its call
            while self._stale:
                owner, name = watched = self._stale.popleft()
                old, new = self._announced[watched], getattr(owner, name)
                self._announced[watched] = new
                if old != new:
                    self._announce(owner, name, old, new)
        while with_runs and (change := self._next_run()):
            self._announce(self._lab, "run", *change)

    def is_busy(self) -> bool:
        """Whether the lab trains, or has a run to announce. This delivers, since a cell that polls blocks the loop."""
        if threading.get_ident() != self._thread:
            return self._state.is_busy
        self._let_it_train()
        self.deliver()
        with self._state.mutex:
            return self._state.is_busy or bool(self._runs)

    def run(self) -> Run | None:
        """The selected run, which a cell may poll too."""
        self._let_it_train()
        return self._state.run

    def _let_it_train(self) -> None:
        """Training that waits for a polling cell gets about as much time as that has had since it last looked."""
        if threading.get_ident() == self._thread and self._state.is_busy:
            pause = time.monotonic() - self._polled
            turns.give_way(pause if turns.SLICE < pause < LONGEST_POLL else turns.SLICE)
            self._polled = time.monotonic()

    def _note_run(self, _: object) -> None:
        run = None if self._state.is_training else self._state.run
        old, self._last_run = self._last_run, run
        if run is not None and run is not old:
            self._runs.append((old, run))
            self._schedule()

    def _next_run(self) -> tuple[Run | None, Run] | None:
        with self._state.mutex:
            return self._runs.popleft() if self._runs else None

    def _schedule(self) -> None:
        if self._loop is None or not self._loop.is_running():
            self.deliver()
            return
        with suppress(RuntimeError):  # it has just been closed
            self._loop.call_soon_threadsafe(self.deliver, context=self._context)

    def _announce(self, owner: traitlets.HasTraits, name: str, old: Any, new: Any) -> None:
        with self._state.reporting():
            owner.notify_change(traitlets.Bunch(name=name, old=old, new=new, owner=owner, type="change"))
