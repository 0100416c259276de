"""The list of `Run.notes`."""

from __future__ import annotations

from ..notices import Notices
from ..privacy.privacy_guarantees import guarantee_notes
from ..store.stored_run import StoredRun


def notes_of(run: StoredRun) -> list[str]:
    """Collect the facts that help to interpret a run.

    Args:
        run: The run.

    Returns:
        Each note once: first those that the run recorded, and last what its epsilons mean.
    """
    return list(dict.fromkeys([*Notices(run.events).notes, *map(str, guarantee_notes(run))]))
