"""The notes of runs that were recorded before an event could say that it is one."""

from dataclasses import replace

from ..core.events import Event, Started, Warned
from ..core.notes import PrivacyNote
from ..core.version import revision_of
from .revisions import Change

PRIVACY_NOTES = (
    "the losses, accuracies",
    "the noise on the averaged update is",
    "the noise in each update is",
    "epsilon applies to",
)


def with_notes(events: list[Event]) -> list[Event]:
    """A run's events as they would be recorded today."""
    start = next((event for event in events if isinstance(event, Started)), None)
    if start is None or Change.RECORDED_NOTES.applies_to(revision_of(start.settings)):
        return events
    return [*map(_as_note, events)]


def _as_note(event: Event) -> Event:
    if isinstance(event, Warned) and event.text.startswith(PRIVACY_NOTES):
        return replace(event, note=PrivacyNote.subject)
    return event
