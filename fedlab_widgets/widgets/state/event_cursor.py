"""Lets a view read each event of the selection once."""

from __future__ import annotations

from collections.abc import Sequence

from ...core.events import Event


class EventCursor:
    """A position in a list of events that only grows."""

    def __init__(self) -> None:
        self._events: Sequence[Event] = ()
        self._count = 0

    def advance(self, events: Sequence[Event]) -> tuple[bool, Sequence[Event]]:
        """Whether these are the events of another run than before, and those that have not been read."""
        is_other = events is not self._events
        fresh = events[0 if is_other else self._count :]
        self._events, self._count = events, (0 if is_other else self._count) + len(fresh)
        return is_other, fresh
