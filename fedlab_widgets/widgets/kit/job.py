"""A button for a long task, with a progress bar and a button that stops it."""

from __future__ import annotations

import threading
from collections.abc import Callable
from html import escape
from typing import Any

import ipywidgets as w

from ...core.errors import BadInput, DiskProblem
from ...core.language import language, speaking, translate
from ...core.threads import aside, ending
from ...core.types import Interrupted, Stop


class Job(w.VBox):
    """Runs `work(stop)` on a thread and passes its result to `done`. Errors are shown beneath the buttons.

    `work` may `report` its progress. It should poll `stop`, and then return or raise Interrupted. `controls` stand
    before the buttons.
    """

    def __init__(self, title: str, tooltip: str, work: Callable[[Stop], Any], done: Callable[[Any], None],
                 *controls: w.Widget):
        self._work, self._done, self._stopped = work, done, threading.Event()
        self.thread: threading.Thread | None = None
        self.button = w.Button(description=title, tooltip=tooltip, layout={"width": "auto"})
        self._language = language()
        self.cancel = w.Button(description=translate("Cancel"), tooltip=translate("Stop this task"),
                               layout={"width": "auto"})
        self.bar = w.FloatProgress(max=1, description=translate("Progress"), style={"description_width": "auto"})
        self.status = w.HTML()
        self.button.on_click(lambda _: self.start())
        self.cancel.on_click(lambda _: self._stopped.set())
        super().__init__([w.HBox([*controls, self.button, self.cancel, self.bar],
                                 layout={"flex_flow": "row wrap", "align_items": "center"}), self.status])
        self._show(busy=False)

    @property
    def busy(self) -> bool:
        return bool(self.button.disabled)

    def start(self) -> None:
        if not self.busy:
            self._stopped.clear()
            self._show(busy=True)
            self.thread = aside(self._run)

    def say(self, text: str, role: str = "status") -> None:
        style = "max-width:46rem;line-height:1.4;overflow-wrap:anywhere"
        self.status.value = f'<p role="{role}" style="{style}">{escape(text)}</p>' * bool(text)

    def report(self, fraction: float, text: str) -> None:
        self.bar.value = round(fraction, 2)   # an unchanged value sends no message
        self.say(text)

    def close(self) -> None:
        self._stopped.set()
        super().close()

    def _run(self) -> None:
        with speaking(self._language):
            try:
                self.say(translate("Loading the data …"))
                result = self._work(lambda: self._stopped.is_set() or ending())
                self.say("")
                self._done(result)
            except Interrupted:
                self.say(translate("Stopped."))
            except Exception as error:   # noqa: BLE001   on a thread nobody else would see it
                ours = isinstance(error, (BadInput, DiskProblem))
                self.say(str(error) if ours else f"{type(error).__name__}: {error}", "alert")
            finally:
                self._show(busy=False)

    def _show(self, busy: bool) -> None:
        self.bar.value = 0
        for widget in (self.cancel, self.bar):
            if widget.layout is not None:
                widget.layout.display = None if busy else "none"
        self.button.disabled = busy
