"""Inside the method: what the parts of a run remember, as pictures that follow the rounds.

A method with a memory shows it (reputations, rankings, links, masks, the tree of its noise); see `Part.views`. The
panel is hidden while a run has nothing to show, and sends nothing while it is folded away.
"""

from __future__ import annotations

import time

import ipywidgets as w

from ...core.errors import BadInput
from ...core.events import Event, Started, views_in
from ...core.random import turns
from ...core.types import View
from ...drawing.view_html import page
from ..kit.controls import Slider
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.pages import Folded
from ..kit.style import Names

PACE = 0.5          # seconds between two pictures of a running experiment, at least …
A_SECOND = 40_000   # … and longer where they are large: bytes
WORDS = {
    "method state": Word(
        "These plots show the state that the method keeps between rounds, recorded at each evaluation. With more than "
        "64 clients, the first 64 are shown.",
        "With reputations, a malicious client is a falling line. With a topology, circles are clients and lines are "
        "links.",
        "Predict what the plot will look like at the end of the run, then compare."),
    "round": Word(
        "The plots show the state after this round. At the right end, they follow the latest round.",
        "In the middle of a 30-round run you see the state after round 15.",
        "Move the slider from left to right, or use the arrow keys, to find the round in which the state settled."),
    "values": Word(
        "Shows the values of each plot in this round as a table, for screen readers or for copying.",
        "Each row is a client, or another item of the plot.",
        "Use it where two lines are too close to tell apart."),
}


class Inside(w.VBox):
    """The panel. `hear` every event of a run, `flush` for the flusher of the lab: one message, when there is news.

    `views` is what was heard: name -> (round, View) in the order of rounds, as `Run.views`. Any thread may call it.
    """

    def __init__(self):
        self.views: dict[str, list[tuple[int, View]]] = {}
        self._lock, self._news, self._next = turns.Lock(), False, 0.0
        self._rounds = 2
        self.slider = Slider(position=1.0, label="Round shown", said="the latest round")
        self.slider.add_class("fl-slider").layout.flex = "1 1 8rem"
        self.numbers = w.Checkbox(description="Values", indent=False, layout={"width": "auto"})
        self.pictures = w.HTML(layout={"width": "auto"})
        self._round = w.HTML("latest", layout={"min_width": "3.5em"})
        picker = w.HBox([w.Label("Round"), self.slider, self._round],
                        layout={"width": "22rem", "max_width": "100%", "align_items": "center", "grid_gap": "8px"})
        controls = w.HBox([explained(picker, WORDS["round"]),
                           explained(self.numbers, WORDS["values"])],
                          layout={"flex_flow": "row wrap", "grid_gap": "2px 20px"})
        inside = w.VBox([explained(w.HTML("The state that the method keeps between rounds"),
                                   WORDS["method state"]), controls, self.pictures])
        self.section = Folded("Method state", inside, selected_index=0)
        super().__init__([self.section], layout={"display": "none"})
        self.add_class("fl-what-if").add_class("fl-inside-method")
        self.slider.observe(self._moved, "position")
        for control, name in ((self.numbers, "value"), (self.section, "selected_index")):
            control.observe(lambda _: self.draw(), name)

    @classmethod
    def of(cls, run) -> Inside:
        """The panel of a recorded run. Raises BadInput where none of its parts shows anything."""
        if not run.views:
            raise BadInput(f"{run.path} has nothing to show: none of its parts records its state")
        panel = cls()
        for event in run.events:
            panel.hear(event)
        panel.children = (*panel.children, Names())
        panel.draw()
        return panel

    def hear(self, event: Event) -> None:
        """Take in what an event says."""
        with self._lock:
            if isinstance(event, Started):
                self.clear()
                self._rounds = max(event.rounds, 2)
                self.slider.step = 1 / (self._rounds - 1) - 1e-9   # a step too long would end before the newest
            for name, reading in views_in(event):
                self.views.setdefault(name, []).append(reading)
                self._news = True

    def clear(self) -> None:
        """Nothing shown."""
        with self._lock:
            self.views, self._news = {}, self._news or bool(self.views)

    def flush(self, now: bool = False) -> bool:
        """Draw what is new, unless that was just done; `now`: in any case. True if a message went out."""
        with self._lock:
            if not self._news or (not now and time.monotonic() < self._next):
                return False
            return self.draw()

    def draw(self) -> bool:
        """Draw the views up to the round chosen. True if a message went out."""
        with self._lock:
            before = self.layout.display, self.pictures.value
            self.layout.display = None if self.views else "none"
            if self.section.selected_index is not None:
                text = page(self.views, self.round, self.numbers.value, self._rounds)
                if self.views and not text:
                    first = min(read[0][0] for read in self.views.values())
                    text = f"<p>Nothing is recorded before the first evaluation, in round {first}.</p>"
                self.pictures.value, self._news = text, False
                self._next = time.monotonic() + max(PACE, len(text) / A_SECOND)
            return before != (self.layout.display, self.pictures.value)

    @property
    def round(self) -> int | None:
        """The round that the pictures stand at; None for the newest."""
        at = self.slider.position
        return None if at > 1 - 1e-6 else 1 + round(at * (self._rounds - 1))

    def _moved(self, _) -> None:
        said = "latest" if self.round is None else str(self.round)
        self.slider.said, self._round.value = f"round {said}", said
        self.draw()
