"""What the slider and the round picture show of each round, beyond the rows of the board."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ...core.events import Event, RoundEnded
from ...core.geometry import is_recorded
from ...core.language import translate
from ...drawing.chart import Chart
from ...drawing.svg import STYLE, svg
from ...experiments.experiment import Experiment
from ...runs.figures.model_path import ModelPath
from ...runs.figures.round_picture import RoundPictures, why_missing

WIDTH = 310   # pixels of a card
PACE = 0.5    # seconds between two drawings of the path, at least
CSS = STYLE.removeprefix("<style>").removesuffix("</style>")


class RoundDetails:
    """Keeps the rounds of one run, and draws them only when a page shows them."""

    def __init__(self) -> None:
        self._events: list[RoundEnded] = []
        self._drawn: list[dict[str, Any]] = []
        self._sent = 0   # of these
        self._kinds: list[list[list]] = []   # the bytes so far by kind, after each of the events
        self._pictures = RoundPictures()
        self._path: ModelPath | None = None
        self._path_rounds, self._path_due = 0, 0.0

    def hear(self, event: RoundEnded, sent: Mapping[tuple[str, str], int]) -> None:
        """`sent` has the bytes so far, by direction and kind of message."""
        if is_recorded(event.round):
            self._events.append(event)
            self._kinds.append([[direction, translate(kind), size] for (direction, kind), size in sent.items()])

    def repeat(self) -> None:
        """Make the next messages begin with the first round again, for a page that has just opened."""
        self._sent = self._path_rounds = 0

    def news(self, e: Experiment, events: Sequence[Event], seconds: float, final: bool) -> dict[str, Any] | None:
        """The rounds that the page lacks and that can be drawn in so many seconds; None if it lacks nothing.

        `events` include the run's start. Unless the news are `final`, the path is drawn so seldom that it does not
        slow training.
        """
        if self._sent == self._path_rounds == len(self._events):
            return None
        end = time.monotonic() + seconds
        while len(self._drawn) < len(self._events) and time.monotonic() < end:
            self._drawn.append(self._round(len(self._drawn)))
        message: dict[str, Any] = {"rounds": self._drawn[self._sent:]}
        self._sent = len(self._drawn)
        if self._sent == len(self._events) and (final or time.monotonic() >= self._path_due):
            began, self._path_rounds = time.monotonic(), self._sent
            message["path"] = self._draw_path() if self._pictures.rounds else None
            self._path_due = time.monotonic() + max(PACE, 10 * (time.monotonic() - began))
        elif not message["rounds"]:
            return None
        return message | {"missing": "" if self._pictures.rounds else why_missing(e, events)}

    def _round(self, index: int) -> dict[str, Any]:
        event = self._events[index]
        details: dict[str, Any] = {"round": event.round, "kinds": self._kinds[index]}
        self._pictures.add(event)
        if event.geometry is not None:
            details |= _drawn(self._pictures.chart(event.round), translate("The updates of one round"))
        return details

    def _draw_path(self) -> dict[str, str]:
        self._path = ModelPath(dict(self._pictures.rounds), self._path)
        return _drawn(self._path.chart(), translate("Path of the model"))


def _drawn(chart: Chart, label: str) -> dict[str, str]:
    """The chart without its note, which the card shows above it, and without its style, which the board has.

    Replacing a style element would make the browser restyle the whole notebook at each move of the slider.
    """
    return {"html": svg(replace(chart, note=""), label, WIDTH).removeprefix(STYLE), "note": chart.note}
