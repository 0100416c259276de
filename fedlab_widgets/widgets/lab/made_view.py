"""What a model makes, while it learns: samples, text or a prompt. Hidden for other models."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace

import ipywidgets as w

from ...core.events import Event, Failed, Shown, Started, Stopped
from ...core.language import translate
from ...core.random import turns
from ...core.types import View
from ...drawing.view_html import page
from ...drawing.view_text import Reading
from ...experiments.experiment import Experiment
from ...runs.report.headline import made_by

PACE = 0.25   # seconds between two pictures, at least
# Low enough to be seen with the plots on one screen.
STYLE = ("<style>.fl-made .fl-views{grid-template-columns:repeat(auto-fit,minmax(min(100%,260px),1fr))}"
         ".fl-made .fl-views svg.fv{max-height:200px}.fl-made .fl-views pre{font-size:13px;word-break:normal}</style>")


class MadeView(w.VBox):
    """The panel. `hear` every event of a run, `flush` for the flusher of the lab. Any thread may call it."""

    def __init__(self, experiment: Callable[[], Experiment]):
        self._experiment, self._lock = experiment, turns.Lock()
        self._views: dict[str, list[Reading]] = {}
        self._rounds, self._news, self._next = 0, False, 0.0
        self.pictures = w.HTML(layout={"width": "auto"})
        super().__init__([self.pictures], layout={"display": "none"})
        self.add_class("fl-what-if").add_class("fl-made")

    def hear(self, event: Event) -> None:
        with self._lock:
            if isinstance(event, Started):
                self.clear()
                self._views, self._rounds = {name: [] for name in made_by(self._experiment(), event)}, event.rounds
            elif isinstance(event, Shown):
                for name in self._views.keys() & event.views.keys():
                    self._views[name].append((event.round, View(**event.views[name])))
                    self._news = True
            elif isinstance(event, (Stopped, Failed)):
                self._next = 0.0

    def clear(self) -> None:
        """Nothing shown."""
        with self._lock:
            self._views, self._news, self._next = {}, True, 0.0

    def flush(self) -> bool:
        """Draw what is new, unless that was just done. True if it drew."""
        with self._lock:
            if not self._news or time.monotonic() < self._next:
                return False
            cards = page(self._views | {"writing": _first_and_latest(self._views.get("writing", []))},
                         rounds=self._rounds)
            if "writing" in self._views and not cards:
                cards = f"<p>{translate('Waiting for the first evaluation.')}</p>"
            self.pictures.value, self.layout.display = cards and cards + STYLE, None if cards else "none"
            self._news, self._next = False, time.monotonic() + PACE
            return True


def _first_and_latest(shown: list[Reading]) -> list[Reading]:
    """Only the first and the latest generated sample: a third would push the latest out of sight."""
    if len(shown) < 2:
        return shown
    round, latest = shown[-1]
    return [(round, replace(latest, values=(shown[0][1].values[0], latest.values[-1])))]
