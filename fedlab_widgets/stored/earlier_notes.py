"""The notes of runs that were recorded before an event could say that it is one."""

from dataclasses import replace

from ..core.events import Warned
from ..core.notes import PrivacyNote

PRIVACY_NOTES = (
    "the losses, accuracies",
    "the noise on the averaged update is",
    "the noise in each update is",
    "epsilon applies to",
)


def with_subject(notice: Warned) -> Warned:
    """The event as it would be recorded today."""
    return replace(notice, note=PrivacyNote.subject) if notice.text.startswith(PRIVACY_NOTES) else notice
