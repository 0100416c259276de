"""The notes that describe a privacy mechanism in every run, as opposed to warnings about a run's settings."""

from __future__ import annotations

from collections.abc import Iterable

from ...core.events import Event, Warned
from ...parts.privatise.clipping import OUTSIDE

# Saved runs record only the text of a note, so these are recognised by how they begin.
BEGINNINGS = (OUTSIDE, "the noise on the averaged update is", "the noise in each update is", "epsilon applies to")


def standing_notes(events: Iterable[Event]) -> list[str]:
    """List a run's notes on the size of its noise and on what epsilon covers.

    Args:
        events: The events of the run.

    Returns:
        Each note once. Warnings, such as of a delta that voids the guarantee, are not among them.

    Example:
        >>> standing_notes([Warned(0, OUTSIDE), Warned(0, "privatise.delta is too large")]) == [OUTSIDE]
        True
    """
    texts = (event.text for event in events if isinstance(event, Warned))
    return list(dict.fromkeys(text for text in texts if text.startswith(BEGINNINGS)))
