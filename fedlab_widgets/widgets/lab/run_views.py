"""The panels that only some runs need: decision boundaries, reconstructions, samples and a mitigation's effect."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import traitlets

from ...core.events import Event, Started
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...experiments.remedies import remedies
from ...runs.report.headline import made_by
from ...runs.run import Run
from ..state import actions
from ..state.event_cursor import EventCursor
from ..state.lab_state import LabState
from ..state.run_changes import data
from ..state.runner import Runner

if TYPE_CHECKING:
    from .boundary import Boundary
    from .made_view import MadeView
    from .remedy_view import RemedyView
    from .server_view import ServerView

NAMES = ("server_view", "made", "border", "remedy_view")  # the most specific first
TITLES = {"server_view": "What the server sees", "made": "Model output", "border": "Decision boundary"}
REPLAYED = ("server_view", "made")  # they follow the slider by hearing the run again


class RunViews(traitlets.HasTraits):
    """Creates these panels when the selected run first needs them, if that `is_wanted`, and passes its events on.

    Attributes:
        panels: Those that exist.
        side: The one that has a tile, or None. The others stand beneath the board.
    """

    panels: Any = traitlets.Tuple()
    side: Any = traitlets.Any()

    def __init__(self, state: LabState, is_wanted: bool) -> None:
        super().__init__()
        self._is_wanted = is_wanted
        self._state, self._cursor = state, EventCursor()
        self._made: dict[str, Any] = {}
        self._events: list[Event] = []  # of the selected run
        self._until: int | None = None  # the slider's round, up to which the panels of `REPLAYED` have heard them
        self._ended: Run | None = None  # that the mitigation's panel shows

    @cached_property
    def border(self) -> Boundary:
        from .boundary import Boundary

        return self._add("border", Boundary())

    @cached_property
    def made(self) -> MadeView:
        from .made_view import MadeView

        return self._add("made", MadeView(self._experiment))

    @cached_property
    def server_view(self) -> ServerView:
        from .server_view import ServerView

        return self._add("server_view", ServerView(self._experiment, partial(actions.start_with, self._state)))

    @cached_property
    def remedy_view(self) -> RemedyView:
        from .remedy_view import RemedyView

        return self._add("remedy_view", RemedyView(self._experiment, self._start_beside))

    @property
    def side_title(self) -> str:
        return next((translate(TITLES[name]) for name, panel in self._made.items() if panel is self.side), "")

    def flush(self) -> None:
        state = self._state
        with state.mutex:  # or a new selection could be read together with the run of the former one
            entry = state.selected_run
            run = state.run if entry else None
        is_other, fresh = self._cursor.advance(entry.events if entry else ())
        if is_other:
            self._events, self._until, self._ended = [], None, None
            self.side = self.side if entry and state.is_training else None  # the next run will probably need it too
            for panel in self.panels:
                panel.clear()
        self._hear(fresh)
        self._follow_slider(state.rewound)
        if panel := self._made.get("remedy_view"):
            self._follow_mitigation(panel, run)
        for panel in self.panels:
            panel.flush()

    def _add(self, name: str, panel: Any) -> Any:
        self._made[name] = panel
        self.panels = tuple(self._made[each] for each in NAMES if each in self._made)
        return panel

    def _experiment(self) -> Experiment:
        entry = self._state.selected_run
        return entry.experiment if entry else self._state.settings.experiment

    def _start_beside(self, runner: Runner, e: Experiment) -> None:
        runner.start(e, self._state.trainer.folder(e), self._state.options.local_device, numbered=True)

    def _hear(self, events: Sequence[Event]) -> None:
        for event in events:
            if isinstance(event, Started) and self._is_wanted:
                self._make_panels(event)
            self._events.append(event)
            for name, panel in self._made.items():
                if self._until is None or name not in REPLAYED:
                    panel.hear(event)

    def _make_panels(self, start: Started) -> None:
        e = self._experiment()
        is_needed = {
            "server_view": any(probe.curious for probe in e.probe),
            "made": made_by(e, start),
            "border": any("points" in client for client in start.clients),
            "remedy_view": remedies(e),
        }
        needed = {name: getattr(self, name) for name in NAMES if is_needed[name]}
        self.side = next((panel for name, panel in needed.items() if name != "remedy_view"), None)

    def _follow_slider(self, round: int | None) -> None:
        if round is not None and "border" in self._made:
            self.border.rewind(round)
        if round != self._until:
            self._until = round
            for panel in (self._made[name] for name in REPLAYED if name in self._made):
                for event in self._events:
                    if round is None or getattr(event, "round", 0) <= round:
                        panel.hear(event)

    def _follow_mitigation(self, panel: RemedyView, run: Run | None) -> None:
        """The panel does not name its data, so it is hidden while the settings have other data."""
        if run is not None and run is not self._ended and run.status != "failed":
            self._ended = run
            panel.show(run)
        if panel.told is not None:
            is_same = data(panel.told.experiment) == data(self._state.settings.experiment)
            panel.layout.display = None if is_same else "none"
