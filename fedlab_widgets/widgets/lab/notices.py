"""The lines of text above and beneath the plots: an error, the selected run's warnings, and an example's point."""

from __future__ import annotations

from html import escape

import ipywidgets as w

from ...core.events import Started, Warned
from ...core.language import speaking, translate
from ...runs.notices import Notices
from ..state.demonstrating import stored_verdict
from ..state.event_cursor import EventCursor
from ..state.lab_state import LabState, Trouble
from ..state.settings.menu_words import in_menu_words
from ..state.settings.quick_starts import QuickStart
from .board_feed import warnings


class ProblemLine(w.HTML):
    """The state's `trouble`, with the frames of user code and a collapsed traceback; or else what waits in the form."""

    def __init__(self, state: LabState) -> None:
        super().__init__()
        self._state = state
        self._has_fields = False
        state.observe(self._follow, ["trouble", "is_shown"])
        state.settings.observe(self._follow, ["problem", "revision"])

    def leave_to_fields(self, has_fields: bool) -> None:
        """Say whether the form is open, where a refused value's reason stands beside its field."""
        self._has_fields = has_fields
        self._follow()

    def _follow(self, _: object = None) -> None:
        state, settings = self._state, self._state.settings
        with state.mutex, speaking(state.language):
            is_stated = settings.invalid or self._has_fields and settings.waiting or state.has_conflict
            is_waiting = settings.problem and not is_stated
            text, details, user_frames = (
                state.trouble if state.trouble.text or not is_waiting else Trouble(settings.problem)
            )
            if text and not user_frames:
                text = in_menu_words(text, settings.experiment)
        frames = f'<pre class=fl-code tabindex="0">{escape(user_frames)}</pre>' if user_frames else ""
        more = f"<details><summary>Details</summary><pre>{escape(details)}</pre></details>" if details else ""
        alert = '<div role="alert" style="border-left:4px solid #D55E00;padding:4px 8px">'
        self.value = f"{alert}{escape(text)}{frames}{more}</div>" if text else ""


class WarningLines(w.HTML):
    """What the selected run has warned of. With `has_privacy_page`, the notes that stand there are left out."""

    def __init__(self, state: LabState, has_privacy_page: bool) -> None:
        super().__init__()
        self._state, self._has_privacy_page, self._cursor = state, has_privacy_page, EventCursor()

    def flush(self) -> None:
        entry = self._state.selected_run
        events = entry.events if entry else ()
        is_other, fresh = self._cursor.advance(events)
        if is_other or any(isinstance(event, (Started, Warned)) for event in fresh):
            on_page = Notices(events).privacy_notes if self._has_privacy_page else []
            texts = [
                in_menu_words(text, entry.experiment) for text in warnings(events) if entry and text not in on_page
            ]
            self.value = "".join(f'<p role="status">{escape(translate("Note: {text}.", text=t))}</p>' for t in texts)


class ExamplePoint(w.HTML):
    """What the example in the settings is meant to show."""

    def __init__(self, state: LabState) -> None:
        super().__init__()
        self._state = state
        self.add_class("fedlab-point")
        state.observe(self._follow, "example")

    def _follow(self, _: object) -> None:
        example = self._state.example
        with speaking(self._state.language):
            self.value = f"<p>{_point(example)}</p>" if example else ""


def _point(example: QuickStart) -> str:
    """As HTML: what to look at or what is claimed, and what was measured."""
    point = escape(translate(example.point))
    if example.is_claim:
        point = f"<b>{escape(translate('Claim:'))}</b> {point}"
    if verdict := stored_verdict(example):
        point += f" <b>{escape(translate('Our result:'))}</b> {escape(verdict)}"
    return point
