"""The views that a method's parts publish, drawn for the board."""

from __future__ import annotations

import time

from ...core.events import Event, Started, views_in
from ...core.language import translate
from ...core.types import View
from ..state.event_cursor import EventCursor
from ..state.lab_state import LabState
from .board import Board

PACE = 0.5   # seconds between two drawings, at least


class MethodViews:
    """Collects the views of the selected run and puts them on a board."""

    def __init__(self, state: LabState, board: Board) -> None:
        self._state, self.board, self._cursor = state, board, EventCursor()
        self._views: dict[str, list[tuple[int, View]]] = {}
        self._rounds, self._news, self._next = 0, False, 0.0
        self._until: int | None = None   # the slider's round

    def hear(self, event: Event) -> None:
        if isinstance(event, Started):
            self._rounds = event.rounds
        for name, reading in views_in(event):
            self._views.setdefault(name, []).append(reading)
            self._news = True

    def clear(self) -> None:
        self._views, self._news, self.board.views = {}, False, []

    def flush(self) -> None:
        """Draw what is new, unless that was done a moment ago in a run that goes on."""
        now, selection = not self._state.is_training, self._state.selection
        is_other, fresh = self._cursor.advance(selection.events if selection else ())
        if is_other:
            self.clear()
        for event in fresh:
            self.hear(event)
        if self._views and self._until != self._state.rewound:
            self._until, self._news, now = self._state.rewound, True, True
        if not self._news or not now and time.monotonic() < self._next:
            return
        began, self._news = time.monotonic(), False
        self.board.views = drawn_views(self._views, self._until, self._rounds)
        self._next = time.monotonic() + max(PACE, 10 * (time.monotonic() - began))   # drawing must not slow training


def drawn_views(views: dict[str, list[tuple[int, View]]], until: int | None, rounds: int) -> list[dict[str, str]]:
    """The views up to a round, as the board takes them."""
    from ...drawing.view_html import page

    views = {name: [each for each in read if until is None or each[0] <= until] or read[:1]
             for name, read in views.items()}
    return [{"key": name, "title": _sentence(read[-1][1].title), "about": _sentence(read[-1][1].about),
             "html": page({name: read}, rounds=rounds)} for name, read in views.items()]


def _sentence(text: str) -> str:
    text = translate(text)
    return text[:1].upper() + text[1:]
