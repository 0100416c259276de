"""The output beneath a lab, which holds the picture that a saved notebook keeps."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..state.lab_state import LabState
from . import front_end
from .board import Board
from .shared_runs import sweeps_of, visible_runs


class SavedOutput:
    """A page that was loaded again has forgotten the output's display ID, so `saved_output.js` renews it there.

    Args:
        state: The lab's.
        board: Carries the picture to such a page.
        views: The names of the views that the lab shows; None for all.
    """

    def __init__(self, state: LabState, board: Board, views: Sequence[str] | None) -> None:
        self._state, self._board, self._views = state, board, views
        self._handle: Any = None
        self._bundle: dict[str, str] = {}
        self._pages: set[str] = set()
        self._drawn: object = None
        board.on_msg(self._asked)

    def display(self) -> None:
        """Make the output in the current cell."""
        from IPython.display import HTML, display

        self._handle, self._drawn = display(HTML(front_end.placeholder()), display_id=True), None

    def flush(self) -> None:
        """Draw the selection if it has changed, once it is at rest."""
        state = self._state
        if self._handle is None or state.is_busy:
            return
        with state.mutex:
            curves, history = state.selected_curves, state.history
            names = [entry.name for entry in history.recent]
            drawn = curves and curves.training, not curves and state.run, history.pinned, names, state.shows_all
            if drawn == self._drawn or not (state.selection or self._bundle):
                return
            self._drawn = drawn
        self._bundle = self.picture() or {"text/html": front_end.placeholder()}
        self._handle.update(self._bundle, raw=True)
        self._send()

    def picture(self) -> dict[str, str]:
        """The selected curves or run as a MIME bundle; empty if there is nothing to draw."""
        from .saved_picture import still, still_of_curves

        with self._state.mutex:
            curves, runs = self._state.selected_curves, visible_runs(self._state)
            sweeps = sweeps_of(curves)
        return still_of_curves(sweeps) if sweeps else still(runs, self._views)

    def _asked(self, _widget: object, message: object, _buffers: object) -> None:
        """Note a page that shows the lab. A run may have ended while it was closed."""
        if isinstance(message, dict) and message.get("op") == "page":
            self._pages.add(str(message.get("value")))
            self._send()

    def _send(self) -> None:
        if self._bundle and len(self._pages) > 1:
            self._board.send({"op": "saved output", "data": self._bundle}, [])
