"""Shows on the stage what Start or Branch would train, while the settings are not the selection's."""

from __future__ import annotations

from dataclasses import replace

from ...core.language import speaking
from ...drawing.stage.stage import Stage
from ..state.lab_state import LabState
from ..state.settings.partition_preview import Preview, preview_of
from .board import Board
from .scenes import Scene, scene_of


class StageFeed:
    """Draws the clients of the settings as soon as they change, and reports if the data cannot be partitioned."""

    def __init__(self, state: LabState, board: Board) -> None:
        self._state, self._board = state, board
        state.observe(self._draw, "is_shown")
        state.observe(self._choose, "is_edited")
        state.settings.observe(self._draw, "revision")
        self._choose()

    def flush(self) -> None:
        """Mark the present state of real sites."""
        connections = self._state.options.connections(self._state.subject.experiment)
        if connections != self._board.connections:
            self._board.show_connections(connections)
            self._draw()

    def _choose(self, _: object = None) -> None:
        self._board.edited = self._state.is_edited

    def _draw(self, _: object = None) -> None:
        state = self._state
        with state.mutex, speaking(state.language):
            if not state.is_shown:
                return
            e, scene = state.settings.experiment, Scene()
            preview, problem = preview_of(e)
            if preview is not None:
                with state.reporting():
                    scene = scene_of(Stage(replace(Preview.federation(e), connections=state.options.connections(e))))
            elif not state.has_conflict:
                state.report(problem)
            self._board.preview = scene
