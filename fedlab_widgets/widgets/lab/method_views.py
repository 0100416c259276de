"""The views that a method's parts publish, drawn for the board."""

from __future__ import annotations

import time

from ...core.events import Event, Started, views_in
from ...core.language import translate
from ...core.types import View
from .board import Board

PACE = 0.5   # seconds between two drawings, at least


class MethodViews:
    """Collects the views of a run and puts them on a board."""

    def __init__(self, board: Board) -> None:
        self.board = board
        self._views: dict[str, list[tuple[int, View]]] = {}
        self._rounds, self._news, self._next = 0, False, 0.0
        self._until: int | None = None   # the slider's round

    def hear(self, event: Event) -> None:
        if isinstance(event, Started):
            self.clear()
            self._rounds = event.rounds
        for name, reading in views_in(event):
            self._views.setdefault(name, []).append(reading)
            self._news = True

    def clear(self) -> None:
        self._views, self._news, self.board.views = {}, False, []

    def flush(self, now: bool = False) -> None:
        """Draw what is new, unless that was done a moment ago."""
        if self._views and self._until != self.board.round:
            self._until, self._news, now = self.board.round, True, True
        if not self._news or not now and time.monotonic() < self._next:
            return
        from ...drawing.view_html import page

        began, self._news = time.monotonic(), False
        views = {name: [each for each in read if self._until is None or each[0] <= self._until] or read[:1]
                 for name, read in self._views.items()}
        self.board.views = [{"key": name, "title": _sentence(read[-1][1].title), "about": _sentence(read[-1][1].about),
                             "html": page({name: read}, rounds=self._rounds)} for name, read in views.items()]
        self._next = time.monotonic() + max(PACE, 10 * (time.monotonic() - began))   # drawing must not slow training


def _sentence(text: str) -> str:
    text = translate(text)
    return text[:1].upper() + text[1:]
