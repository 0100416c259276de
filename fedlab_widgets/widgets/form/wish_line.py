"""Ask in words: a line whose wish goes into the form, and beneath it what changed and why."""

from __future__ import annotations

from html import escape
from threading import Thread
from typing import TYPE_CHECKING

import anywidget
import traitlets

from ...core.errors import BadInput
from ...core.threads import aside
from ...experiments.experiment import Experiment
from ...experiments.paths import value_at
from ...runs.session import ready
from ..kit.explain import files
from ..kit.field_texts import brief
from .form import Form
from .method import called

if TYPE_CHECKING:
    from ...experiments.wishes.wish import Change

AT_WORK = "A run is at work: stop it first, or wait for its end."


class WishLine(anywidget.AnyWidget):
    """Enter sets the form and starts nothing; Undo takes the wish back. `said` is HTML."""

    _esm, _css = files("wish.js"), files("wish.css")
    said = traitlets.Unicode("").tag(sync=True)
    undoable = traitlets.Bool(False).tag(sync=True)

    def __init__(self, form: Form) -> None:
        super().__init__()
        self.form, self._before = form, form.experiment
        self.thread: Thread | None = None
        self.on_msg(self._asked)
        form.observe(self._outdated, "experiment")

    def _asked(self, _widget: object, message: object, _buffers: object) -> None:
        if message == "undo":
            self.undo()
        elif isinstance(message, dict) and not (self.thread and self.thread.is_alive()):
            self.said = "<p>Reading …</p>"
            self.thread = aside(self.ask, str(message.get("wish", "")))   # a language model may take a minute

    def _outdated(self, _: object) -> None:
        self.said, self.undoable = "", False

    def ask(self, text: str) -> None:
        """What Enter does."""
        try:
            self.said = self._granted(text)
        except Exception as error:   # noqa: BLE001   on a thread nobody would see it
            why = str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}"
            self.said = _wrong(f"Nothing changed. {why}")

    def undo(self) -> None:
        if self.form.host.locked:
            self.said = _wrong(AT_WORK)
        elif self.undoable:
            self.form.show(self._before)

    def _granted(self, text: str) -> str:
        from ...experiments.wishes.wish import EXAMPLE, wish

        host, before = self.form.host, self.form.experiment
        if host.locked:
            raise BadInput(AT_WORK)
        found = wish(text, before)
        new = found.experiment
        held = new.changed(**host.fixed)
        if fixed := [path for path in host.fixed if value_at(new, path) != value_at(held, path)]:
            raise BadInput(f"The wish would change {', '.join(fixed)}, which this lab holds fixed; leave that out.")
        notes = [*found.notes]
        if found.changes:
            ready(new, None, "cpu")   # refuses what only the data can tell
            with host.mutex:
                if host.locked or self.form.experiment != before:
                    raise BadInput("The lab was used while the wish was read; press Enter again.")
                self.form.show(new)
                self._before, self.undoable = before, True
            if new.privatise != before.privatise and (advice := host.advice("privatise")):
                notes.append(f"{advice[0]}.")
        else:
            notes.append(f"Nothing changed. Try “{EXAMPLE}”." if found.unknown else "Nothing had to change.")
        return "".join([_wrong(f"Not understood: {', '.join(found.unknown)}.") if found.unknown else "",
                        _listed(new, found.changes), *(f"<p>{escape(note)}</p>" for note in notes)])


def _listed(e: Experiment, changes: tuple[Change, ...]) -> str:
    """Each reason once, and beneath it what it changed."""
    def told(value: object, whole: bool = False) -> str:
        return escape("; ".join(map(brief, value)) or "none" if isinstance(value, tuple) else brief(value, whole))

    lines: dict[str, str] = {}
    for c in changes:
        lines[c.why] = lines.get(c.why, "") + (
            f"<dd>{escape(called(e, c.path))}: {told(c.before)} → <b>{told(c.after, True)}</b></dd>")
    return f"<dl>{''.join(f'<dt>{escape(why)}</dt>{said}' for why, said in lines.items())}</dl>" if lines else ""


def _wrong(text: str) -> str:
    return f"<p class=fl-wish-wrong>{escape(text)}</p>"
