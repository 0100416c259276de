"""The panels that only some runs need: decision boundaries, reconstructions, samples and a mitigation's effect."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import ipywidgets as w

from ...core.events import Event, Started
from ...experiments.experiment import Experiment
from ...experiments.remedies import remedies
from ...runs.report.headline import made_by
from ..runs.phase import Phase
from .run_changes import data

NAMES = ("server_view", "made", "border", "remedy_view")   # cached properties of the lab, the most specific first
REPLAYED = ("server_view", "made")   # they follow the slider by hearing the run again


class RunViews:
    """Creates these panels when a run first needs them, and passes its events on.

    The first one stands beside the stage. The others stand beneath the plots.

    Args:
        lab: Has the panels as cached properties.
        screen: The box that holds the plots.
        arrange: Puts `made()` into that box.
    """

    def __init__(self, lab: Any, screen: w.Box, arrange: Callable[[], None]) -> None:
        self._lab, self._screen, self._arrange = lab, screen, arrange
        self._showing = False   # whether the panels hold something of a run
        self._events: list[Event] = []   # of that run
        self._until: int | None = None   # the slider's round, up to which the panels of `REPLAYED` have heard them
        self._link: w.link | None = None   # between the criteria of the board and of the Fairness page
        if not lab.lesson and not any(path.startswith("fairness") for path in lab.form.host.fixed):
            lab.board.on_advice = lab._try
        lab.form.observe(self._edited, "experiment")

    def _edited(self, _: object) -> None:
        """The mitigation's panel does not name its data, so it is hidden while the settings have other data."""
        panel = vars(self._lab).get("remedy_view")
        if panel is not None and panel.told is not None:
            panel.layout.display = None if data(panel.told.experiment) == data(self._lab.experiment) else "none"

    def made(self) -> list[Any]:
        """The panels that exist."""
        return [vars(self._lab)[name] for name in NAMES if name in vars(self._lab)]

    def hear(self, event: Event, e: Experiment) -> None:
        if isinstance(event, Started):
            needed = (any(probe.curious for probe in e.probe), made_by(e, event),
                      any("points" in client for client in event.clients), remedies(e))
            panels = [getattr(self._lab, name) for name, wanted in zip(NAMES, needed, strict=True) if wanted]
            self._put_beside(panels[0] if any(needed[:3]) else None)
            self._showing, self._events, self._until = True, [], None
            self._arrange()
        self._events.append(event)
        for panel in self.made():
            if self._until is None or panel not in self._replayed():
                panel.hear(event)

    def _replayed(self) -> list[Any]:
        return [vars(self._lab)[name] for name in REPLAYED if name in vars(self._lab)]

    def _follow_slider(self, round: int | None) -> None:
        if round is not None and "border" in vars(self._lab):
            self._lab.border.rewind(round)
        if round != self._until:
            self._until = round
            for panel in self._replayed():
                for event in self._events:
                    if round is None or getattr(event, "round", 0) <= round:
                        panel.hear(event)

    def flush(self) -> None:
        lab = self._lab
        if self._showing and lab.runner.phase is Phase.FAILED and not lab.runner.events:   # the plots were cleared
            self.clear()
        if self._link is None and "groups" in vars(lab):
            self._link = w.link((lab.board, "criterion"), (lab.groups, "criterion"))
        self._follow_slider(lab.board.round)
        for panel in self.made():
            panel.flush()

    def clear(self) -> None:
        self._showing, self._events = False, []
        self._put_beside(None)
        for panel in self.made():
            panel.clear()

    def _put_beside(self, first: w.Box | None) -> None:
        (self._screen.remove_class if first is None else self._screen.add_class)("fl-has-side")
        for panel in self.made():
            panel.remove_class("fl-side")
        if first is not None:
            first.add_class("fl-side")
