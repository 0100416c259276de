"""The output beneath a lab, which holds the picture that a saved notebook keeps."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from . import front_end
from .board import Board
from .run_chips import visible_runs


class SavedOutput:
    """A page that was loaded again has forgotten the output's display ID, so `saved_output.js` renews it there."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self._handle: Any = None
        self._bundle: dict[str, str] = {}
        self._pages: set[str] = set()

    def display(self) -> None:
        """Make the output in the current cell."""
        from IPython.display import HTML, display

        self._handle = display(HTML(front_end.placeholder()), display_id=True)

    def renew(self, sweeps: Mapping[str, Any]) -> None:
        """Draw these curves, or else the selected run."""
        if self._handle is not None:
            from .saved_picture import still, still_of_curves

            picture = sweeps and still_of_curves(sweeps) or still(visible_runs(self._board))
            self._bundle = picture or {"text/html": front_end.placeholder()}
            self._handle.update(self._bundle, raw=True)
            self._send()

    def add_page(self, name: str) -> None:
        """Note a page that shows the lab. A run may have ended while it was closed."""
        self._pages.add(name)
        self._send()

    def _send(self) -> None:
        if self._bundle and len(self._pages) > 1:
            self._board.send({"op": "saved output", "data": self._bundle}, [])
