"""Watch it learn: where the border of the model's answers runs, and how each client pulls it towards its own points.

For tasks whose rows are points in the plane; the panel is hidden while a run has nothing to show.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import anywidget
import ipywidgets as w
import traitlets

from ...core.errors import BadInput
from ...core.events import Answered, Event, Started
from ...core.language import for_the_page, translate
from ...core.random import turns
from ..kit.explain import explained, files
from ..kit.field_texts import Word
from ..kit.style import Names

if TYPE_CHECKING:
    from ...runs.run import Run

MOST_ROUNDS = 400   # whose pictures the page holds
BORDER = Word(
    "The colour shows the predicted class and its confidence, and the line is the decision boundary. The large plot is "
    "the global model. The small ones are the clients' models after local training and before aggregation.",
    "A client that has seen only blue points on the left predicts blue for the whole left side.",
    "Click a client to enlarge it. Then choose the IID partition and start again.")


class Plane(anywidget.AnyWidget):
    """The pictures. `scene` is said once a run, `answers` after each round that is read; both are a few kB."""

    _esm, _css = files("language.js", "store.js", "board/boundary.js"), files("board/board.css", "board/boundary.css")
    scene = traitlets.Dict().tag(sync=True)     # {"labels": names, "clients": [{"id", "name", "points"}]}
    answers = traitlets.Dict().tag(sync=True)   # {"round", "model": picture, "clients": {id: [round, picture]}}
    history: traitlets.List = traitlets.List().tag(sync=True)   # the same of every round, once the slider is used
    chosen = traitlets.Int(None, allow_none=True).tag(sync=True)   # the client that is shown large
    sentences = traitlets.Dict().tag(sync=True)   # of the page, in another language than English


class Boundary(w.VBox):
    """The panel. `hear` every event of a run, `flush` for the flusher of the lab: one message, when there is news.

    Any thread may call it.
    """

    def __init__(self) -> None:
        self._lock = turns.Lock()
        self._scene: dict[str, Any] = {}
        self._answers: dict[str, Any] = {}
        self._history: list[dict[str, Any]] = []
        self.plane = Plane(sentences=for_the_page())
        heading = w.HTML(f"<h3>{translate('Decision boundary')}</h3>").add_class("fl-heading")
        super().__init__([explained(heading, BORDER), self.plane], layout={"display": "none"})
        self.add_class("fl-what-if")

    @classmethod
    def of(cls, run: Run) -> Boundary:
        """The panel of a recorded run. Raises BadInput where its rows are no points in the plane."""
        panel = cls()
        for event in run.events:
            panel.hear(event)
        if not panel.flush():
            raise BadInput(f"{run.path} has no decision boundary to show, which needs 2D samples; use task=points")
        panel.children = (*panel.children, Names())
        return panel

    def hear(self, event: Event) -> None:
        """Take in what an event says; others than Started and Answered are passed over."""
        with self._lock:
            if isinstance(event, Started):
                clients = [{"id": c["client"], "points": c["points"],
                            "name": c.get("name") or translate("client {number}", number=c["client"])}
                           for c in event.clients if "points" in c]
                self._scene = {"labels": [*map(translate, event.labels)], "clients": clients} if clients else {}
                self._answers, self._history, self.plane.history = {}, [], []
            elif isinstance(event, Answered):   # who did not take part keeps the picture it had
                each = {str(i): [event.round, text] for i, text in zip(event.clients, event.answers, strict=True)}
                self._history.append({"round": event.round, "model": event.model, "clients": each})
                self._answers = self._history[-1] | {"clients": self._answers.get("clients", {}) | each}

    def rewind(self, round: int) -> None:
        """Give the page the pictures up to a round and beyond, so that it follows the slider by itself."""
        with self._lock:
            sent = self.plane.history
            if not sent or sent[-1]["round"] < round:
                self.plane.history = self._history[::-(1 + len(self._history) // MOST_ROUNDS)][::-1]

    def clear(self) -> None:
        """Nothing shown."""
        with self._lock:
            self._scene, self._answers = {}, {}

    def flush(self) -> bool:
        """Show what is new. True if a message went out."""
        with self._lock:
            new: dict[str, Any] = {"scene": self._scene, "answers": self._answers}
            if new == {name: getattr(self.plane, name) for name in new}:
                return False
            if self._scene != self.plane.scene:
                new["chosen"] = None
            self.layout.display = None if self._scene else "none"
            with self.plane.hold_sync():   # as one message
                for name, value in new.items():
                    setattr(self.plane, name, value)
            return True
