"""The board with all that feeds it from a lab's state, and single views of it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ...core.errors import BadInput
from ..state.lab_state import LabState
from ..state.session import Session
from .board import Board
from .board_controls import BoardControls
from .client_panel import ClientPanel
from .live_feed import LiveFeed
from .method_views import MethodViews
from .stage_feed import StageFeed

if TYPE_CHECKING:
    from .curves_feed import CurvesFeed

VIEWS = ("stage", "convergence", "disparity", "communication", "partition", "client")


class BoardView:
    """The arguments are those of `BoardControls`, and whether the round picture is open at first."""

    def __init__(self, state: LabState, session: Session, is_lesson: bool, round_picture: bool) -> None:
        self._state = state
        self.board = board = Board(inside=round_picture)
        self._controls = BoardControls(state, board, session, is_lesson)
        self._stage, self._method = StageFeed(state, board), MethodViews(state, board)
        self._runs, self._client = LiveFeed(state, board), ClientPanel(state, board)
        self._curves: CurvesFeed | None = None

    def flush(self) -> None:
        """Draw what has been trained since the last call. For the clock's thread."""
        if self._curves is None and self._state.selected_curves:
            from .curves_feed import CurvesFeed  # imports pandas and the sweeps

            self._curves = CurvesFeed(self._state, self.board)
        self._stage.flush()
        self._method.flush()
        self._runs.flush()
        if self._curves:
            self._curves.flush()
        self._client.follow()

    def tiles(self, names: Sequence[str], has_foot: bool = False) -> w.Box:
        """A box in which the board draws only these views. All boxes share its model, so they cost the kernel nothing.

        Args:
            names: Of `VIEWS`.
            has_foot: Whether it also has the buttons and the round slider.
        """
        box = w.Box([self.board]).add_class("fedlab-view")
        for name in (*names, *["foot"] * has_foot):
            box.add_class(f"fl-view-{name}")
        return box

    def close(self) -> None:
        self._client.close()


def checked_views(names: Any, argument: str = "views") -> list[str] | None:
    """The names as a list. Raises BadInput unless each is one of `VIEWS`."""
    if names is None:
        return None
    listed = [*names] if isinstance(names, (list, tuple)) else [names]
    for name in listed or [names]:
        if name not in VIEWS:
            raise BadInput(f"{argument} = {name!r:.60} is not a view; choose from {', '.join(VIEWS)}")
    return listed
