"""Progress and cancellation within a round, for models whose steps and evaluations take seconds.

Long loops iterate over `track(...)`. Whoever displays a run makes an `Activity` current with `watching` and reads it
from another thread. Unwatched, as on a remote worker, `track` does nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any, Literal, NamedTuple

from .context import set_to
from .random import turns
from .types import Interrupted, Stop, never

Work = Literal["training", "aggregating", "evaluating", "generating", "computing features"]


class Loop(NamedTuple):
    """How far one thread is in a loop."""

    work: Work
    done: int
    total: int


class Activity:
    """The loops that a run is in at the moment.

    Args:
        cancelled: Polled before every tracked item. If it returns True, the loop raises `Interrupted`.
    """

    def __init__(self, cancelled: Stop = never):
        self.cancelled = cancelled
        self.awaited: dict[str, str] = {}   # the real sites that the run waits for, each with the cause
        self._loops: dict[object, Loop] = {}

    @property
    def loops(self) -> list[Loop]:
        """The open loops of all threads, oldest first."""
        return list(self._loops.copy().values())

    def _track[T](self, items: Iterable[T], work: Work, total: int) -> Iterator[T]:
        key = object()
        try:
            for done, item in enumerate(items):
                turns.poll()
                if self.cancelled():
                    raise Interrupted
                self._loops[key] = Loop(work, done, max(total, done + 1))
                yield item
        finally:
            self._loops.pop(key, None)


_CURRENT: ContextVar[Activity | None] = ContextVar("activity", default=None)


def track[T](items: Iterable[T], work: Work, total: int | None = None) -> Iterable[T]:
    """Iterate over `items`, reporting progress to the lab or the progress bar.

    Args:
        items: Steps, batches or tokens.
        work: "training", "aggregating", "evaluating" or "generating".
        total: The number of items, if they have no length.

    Returns:
        The same items. Iteration raises `Interrupted` if the run has been cancelled.

    Example:
        >>> list(track(range(3), "training"))
        [0, 1, 2]
    """
    if (activity := _CURRENT.get()) is None:
        return items
    return activity._track(items, work, total or (len(items) if isinstance(items, Sized) else 0))


def is_watched() -> bool:
    """Whether anybody displays the loops of this thread."""
    return _CURRENT.get() is not None


def awaiting(sites: dict[str, str]) -> None:
    """Say which real sites the run waits for from now on, and why."""
    if (activity := _CURRENT.get()) is not None:
        activity.awaited = sites


def watching(activity: Activity) -> AbstractContextManager[None]:
    """Report the loops of this thread to `activity`."""
    return set_to(_CURRENT, activity)


@contextmanager
def delegating() -> Iterator[Callable[..., Any]]:
    """Yield `call(function, *args)` for worker threads, whose loops then report where this thread's do.

    Their loops are cancelled when the block ends, so that an error or Ctrl-C need not wait for their training.
    """
    outer, ended = _CURRENT.get() or Activity(), threading.Event()
    inner = Activity(lambda: ended.is_set() or outer.cancelled())
    inner._loops = outer._loops

    def call[T](function: Callable[..., T], *args: Any) -> T:
        with watching(inner):
            return function(*args)

    try:
        yield call
    finally:
        ended.set()
