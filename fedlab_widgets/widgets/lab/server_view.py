"""What does the server see? The row it rebuilt beside the true one, round by round, and a tick for each defence.

For runs with a curious server (the slot `probe`); the panel is hidden while a run has none.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from html import escape
from typing import Any, NamedTuple

import ipywidgets as w

from ...core.events import Evaluated, Event, Shown, Started
from ...core.language import translate
from ...core.random import turns
from ...core.types import View
from ...drawing.html_table import Cell, Html, html_table, tag
from ...drawing.png import png
from ...drawing.view_html import page
from ...drawing.view_text import some
from ...experiments.experiment import Experiment
from ...parts.privatise.local_noise import LocalDP
from ...parts.probe.base import Probe
from ..kit.explain import explained
from ..kit.field_texts import Word

SEEN = Word(
    "The server receives updates, never samples. In a gradient inversion attack it reconstructs a sample from one "
    "update. Its reconstruction is shown beside the client's most similar sample.",
    "An update computed from a single sample reveals that sample exactly.",
    "Turn on one defence at a time, and see which still lets the model learn.")


ROUNDS = 10   # that are shown at a time


class Defence(NamedTuple):
    """A tick: whether an experiment has it, and what puts it in and takes it out."""

    name: str
    there: Callable[[Experiment], bool]
    on: dict[str, Any]
    off: dict[str, Any]
    said: str


DEFENCES = (
    Defence("Larger batches", lambda e: (getattr(e.local, "batch", None) or 2) > 1, {"local.batch": 32},
            {"local.batch": 1}, "Each step averages the gradients of 32 samples instead of one"),
    Defence("More local steps", lambda e: getattr(e.local, "steps", None) != 1, {"local.steps": 10}, {"local.steps": 1},
            "The client takes ten local steps per round instead of one"),
    Defence("Noise", lambda e: e.privatise is not None,
            {"privatise": LocalDP(clip=0.5, noise_multiplier=0.1)}, {"privatise": None},
            "The client adds a little noise to its update, far too little for a privacy guarantee"),
    Defence("Secure aggregation", lambda e: e.encode.sums, {"encode": "secure_aggregation"}, {"encode": "uncompressed"},
            "The clients hide their updates under masks that cancel in the sum"),
)


class ServerView(w.VBox):
    """The panel. `hear` every event of a run, `flush` for the flusher of the lab; any thread may call both.

    experiment: the one in the form. start: what runs it with changes.
    """

    def __init__(self, experiment: Callable[[], Experiment], start: Callable[[dict[str, Any]], None]):
        self._lock, self._views, self._news = turns.Lock(), dict[str, list[tuple[int, View]]](), False
        self._metrics: dict[int, Mapping[str, float | None]] = {}   # by round
        self._experiment, self._start, self._quiet = experiment, start, False
        self.pictures = w.HTML(layout={"width": "auto"})
        self.ticks = [w.Checkbox(description=translate(d.name), tooltip=translate(d.said), indent=False,
                                 layout={"width": "auto"}) for d in DEFENCES]
        for tick, defence in zip(self.ticks, DEFENCES, strict=True):
            tick.observe(lambda change, defence=defence: self._ticked(defence, change["new"]), "value")
        heading = w.HTML(f"<h3>{translate('What does the server see?')}</h3>").add_class("fl-heading")
        row = w.HBox([explained(heading, SEEN), *self.ticks],
                     layout={"flex_flow": "row wrap", "grid_gap": "0 16px", "align_items": "center"})
        super().__init__([row, self.pictures], layout={"display": "none"})
        self.add_class("fl-what-if").add_class("fl-server-view")

    def hear(self, event: Event) -> None:
        """Take in what an event says; others than Started, Shown and Evaluated are passed over."""
        with self._lock:
            if isinstance(event, Started):
                self.clear()
            elif isinstance(event, Shown):
                names = {probe.name for probe in self._experiment().probe}
                for name in names & event.views.keys():
                    self._views.setdefault(name, []).append((event.round, View(**event.views[name])))
                    self._news = True
            elif isinstance(event, Evaluated):   # slow readings of a round come in an event of their own
                self._metrics[event.round] = {**self._metrics.get(event.round, {}), **event.metrics}
                self._news = True

    def clear(self) -> None:
        """Nothing shown."""
        with self._lock:
            self._views, self._metrics, self._news = {}, {}, True

    def flush(self) -> bool:
        """Show what is new. True if a message went out."""
        with self._lock:
            if not self._news:
                return False
            self._news = False
            self.follow()
            self.layout.display = None if any(probe.curious for probe in self._experiment().probe) else "none"
            probes = {probe.name: probe for probe in self._experiment().probe}
            self.pictures.value = "".join(
                strip(read, probes[name], self._metrics) if name in probes and read[-1][1].kind == "images" else
                page({name: read}) for name, read in self._views.items())
            return True

    def follow(self) -> None:
        """Tick what the experiment has."""
        self._quiet = True
        try:
            for tick, defence in zip(self.ticks, DEFENCES, strict=True):
                tick.value = defence.there(self._experiment())
        finally:
            self._quiet = False

    def _ticked(self, defence: Defence, wanted: bool) -> None:
        if not self._quiet:
            self._start(defence.on if wanted else defence.off)
            self.follow()   # what was refused is not ticked


def strip(read: list[tuple[int, View]], probe: Probe, metrics: Mapping[int, Mapping[str, float | None]]) -> str:
    """Pictures of a probe over each other, a column a round, and its score under them."""
    shown, rows = some(read, ROUNDS), []
    for i, name in enumerate(map(translate, read[-1][1].labels)):
        pictures = [png([[v * 255 // 99 for v in line] for line in view.values[i]]) for _, view in shown]
        rows.append([name, *(Html(f'<img alt="{escape(name)}, round {r}" src="{picture}">')
                             for (r, _), picture in zip(shown, pictures, strict=True))])
    scores = [metrics.get(r, {}).get(probe.score) for r, _ in shown]
    called, meaning = map(translate, probe.score_words)
    rows.append([called, *("…" if score is None else f"{score:.0f}" for score in scores)])
    head = [Cell(translate("round"), scope="row"), *(r for r, _ in shown)]
    return html_table(head, rows, class_="fl-strip") + tag("p", meaning)
