"""The stage as the page receives it. Python draws it; the page only chooses a round.

A scene is a list of strings: its round, its alternative text, its targets and the clients' states as JSON, and then SVG
fragments. In a sequence of scenes, None stands for the string that the previous scene has in that position.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from dataclasses import replace
from itertools import zip_longest
from typing import Any

from ...core.events import Event, RoundEnded
from ...core.federation import Connection, Exchange, Federation
from ...core.geometry import is_recorded
from ...drawing.stage.stage import Stage
from ...experiments.experiment import Experiment
from ...runs.report.federation_history import FederationHistory

Scene = list[str]


def scene_of(stage: Stage, exchange: Exchange | None = None) -> Scene:
    """The scene of one round or, without one, of the federation before training."""
    round, states = (exchange.round, stage.states(exchange)) if exchange else (0, {})
    data = (json.dumps(each, separators=(",", ":"), ensure_ascii=False) for each in (stage.targets, states))
    return [str(round), stage.summary(exchange), *data, *stage.marks(exchange)]


def difference(before: Scene, scene: Scene) -> list[str | None]:
    """A scene for a page that has the previous one."""
    return [None if old == new else new for old, new in zip_longest(before[:len(scene)], scene)]


def within(scene: Scene, size: int) -> Scene:
    """As much of a scene as fits into so many bytes of JSON: all, the picture without its targets, or nothing."""
    return next(each for each in (scene, [*scene[:2], "[]", "{}", *scene[4:]], []) if len(json.dumps(each)) <= size)


class Scenes:
    """The scenes of one run. They are drawn on request, so a fast run does not wait for those of every round.

    `shown` returns what may be drawn of a federation.
    """

    def __init__(self, e: Experiment, shown: Callable[[Federation], Federation] = lambda whole: whole) -> None:
        self._shown = shown
        self._history = FederationHistory(e)
        self._stage: tuple[Federation, Stage] | None = None
        self._rounds: list[int] = []   # those that the slider can show
        self._round = 0
        self.repeat()

    def hear(self, event: Event) -> None:
        self._history.hear(event)
        if isinstance(event, RoundEnded):
            self._round = event.round
            if is_recorded(event.round):
                self._rounds.append(event.round)

    def latest(self, connections: tuple[Connection, ...] = ()) -> Scene:
        return self._at(self._round, connections)

    def repeat(self) -> None:
        """Begin with the first round again, for a page that has just opened."""
        self._sent = 0
        self._previous: Scene = []

    def news(self, seconds: float) -> dict[str, Any] | None:
        """The scenes that the page lacks and that can be drawn in so many seconds; None if it lacks none."""
        first, scenes, end = self._sent, [], time.monotonic() + seconds
        while self._sent < len(self._rounds) and time.monotonic() < end:
            scene = self._at(self._rounds[self._sent])
            scenes.append(difference(self._previous, scene))
            self._sent, self._previous = self._sent + 1, scene
        return {"first": first, "scenes": scenes} if scenes else None

    def _at(self, round: int, connections: tuple[Connection, ...] = ()) -> Scene:
        federation, exchange = self._history.at(round)
        if connections and len(connections) == federation.count:
            federation = replace(federation, connections=connections)
        if self._stage is None or self._stage[0] != federation:
            self._stage = federation, Stage(self._shown(federation))
        return scene_of(self._stage[1], exchange)
