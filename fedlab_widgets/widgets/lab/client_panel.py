"""Answers the page when a client is opened on the stage.

Everything is sent in custom messages. Unlike traits, they enter no saved notebook or shared page.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.advice import advising
from ...core.errors import BadInput
from ...core.language import language, speaking, translate
from ...core.threads import aside
from ..state.settings.screen_advice import ON_SCREEN

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ...runs.run import Run
    from ..state.lab_state import LabState
    from .board import Board
    from .client_baselines import ClientBaselines


class Request(NamedTuple):
    """A client of a run, or of settings that have no run yet."""

    client: int
    run: Run | None
    settings: Experiment | None

    @property
    def key(self) -> tuple[object, ...]:
        """Equal for requests with the same answer. A resumed run has more events."""
        return self.client, self.settings, self.run and (self.run.path, len(self.run.events))


class ClientPanel:
    """Sends the samples and scores of the state's client, while a page shows them. `follow` leaves that to a thread."""

    def __init__(self, state: LabState, board: Board) -> None:
        self._state, self._board = state, board
        self._is_wanted = False
        self._answered: tuple[object, ...] = ()
        self._is_due = False  # whether to answer even the same request again
        self._is_closed = False
        self._samples: list[dict[str, Any]] = []
        self._thread: threading.Thread | None = None
        self._baselines: ClientBaselines | None = None
        board.on_msg(self._asked)

    def follow(self) -> None:
        """Begin to answer if the client, its run or the baselines have changed."""
        if self._is_closed or (self._thread and self._thread.is_alive()):
            return
        client, (e, run) = self._state.client, self._state.subject
        if self._baselines:
            self._baselines.stop_unless(run)
        if client is None or not self._is_wanted:
            return
        request = Request(client, run, None if run else e)
        if self._is_due or request.key != self._answered:
            self._is_due = False
            self._thread = aside(self._answer, request, language())

    def close(self) -> None:
        """Stop answering, and stop any training."""
        self._is_closed = True
        if self._baselines:
            self._baselines.stop_unless(None)

    def _asked(self, _widget: object, message: object, _buffers: object) -> None:
        op = message.get("op") if isinstance(message, dict) else None
        if op in ("client", "client_shown", "client_hidden"):
            self._is_wanted = op != "client_hidden"
            self._refresh()
        elif op == "client_baselines" and self._baselines:
            self._baselines.toggle()

    def _where(self) -> dict[str, Any]:
        return self._state.options.where(self._state.subject.experiment)

    def _refresh(self) -> None:
        self._is_due = True

    def _answer(self, request: Request, spoken: str) -> None:
        with speaking(spoken):
            if request.key != self._answered:
                self._answered = request.key
                self._send(request, [{"key": "loading", "note": translate("Loading the samples …")}])
                self._samples = _or_problem(self._sample_sections, request)
            self._send(request, _or_problem(self._score_sections, request) + self._samples)

    def _send(self, request: Request, sections: list[dict[str, Any]]) -> None:
        if not self._is_closed:
            self._board.send({"op": "client", "client": request.client, "sections": sections})

    def _sample_sections(self, request: Request) -> list[dict[str, Any]]:
        from .client_samples import sample_sections

        e = request.run.experiment if request.run else request.settings
        assert e is not None
        return sample_sections(e, request.run, request.client)

    def _score_sections(self, request: Request) -> list[dict[str, Any]]:
        if request.run is None or self._is_closed:
            return []
        from .client_baselines import ClientBaselines
        from .client_scores import score_section

        if self._baselines is None:
            self._baselines = ClientBaselines(self._where, self._refresh)
        return [score_section(request.run, request.client, self._baselines)]


@advising(ON_SCREEN)
def _or_problem(sections: Callable[[Request], list[dict[str, Any]]], request: Request) -> list[dict[str, Any]]:
    try:
        return sections(request)
    except Exception as error:  # noqa: BLE001   user code may raise anything, and on a thread nobody would see it
        why = str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}"
        return [{"key": "problem", "note": translate("Not everything can be shown: {why}", why=why)}]
