"""The list of `Run.notes`."""

from __future__ import annotations

from ...core.events import Warned
from ..privacy.privacy_guarantees import guarantee_notes
from ..privacy.standing_notes import standing_notes
from ..store.stored_run import StoredRun


def notes_of(run: StoredRun) -> list[str]:
    """Collect the facts that help to interpret a run.

    Args:
        run: The run.

    Returns:
        Each note once: first those that the run recorded, and last what its epsilons mean.
    """
    notes = [event.text for event in run.events if isinstance(event, Warned) and event.note]
    notes += standing_notes(run.events)  # earlier versions did not mark these as notes
    notes += map(str, guarantee_notes(run))
    return list(dict.fromkeys(notes))
