"""Where a run did less than its settings say. Its summary, its methods text and a shared page state this."""

from __future__ import annotations

from collections.abc import Iterator

from ...core.text import listed
from ...parts.fairness.base import PARTIAL, VARIANT
from ..notices import Notices
from ..store.stored_run import StoredRun


def departures(run: StoredRun) -> Iterator[str]:
    """A sentence for each mark but those of mitigations, which have fuller ones, and for each other warning."""
    notices = Notices(run.events)
    for mark in notices.marks:
        if mark not in (PARTIAL, VARIANT):
            yield f"Note that this run {mark}."
    for finding in notices.findings():
        yield f"The run warned that {finding}."


def partial_mitigations(run: StoredRun) -> Iterator[str]:
    """A sentence for each reason why a fairness mitigation left some groups as they were."""
    for finding in Notices(run.events).findings(PARTIAL):
        yield f"The mitigation fell short: {finding}."


def absences(run: StoredRun) -> Iterator[str]:
    """A sentence on the real sites that missed some rounds, and one on those that the run left out."""
    history = run.history
    if "sites_evaluated" not in history:
        return
    trips = run.clients.set_index("name").trips
    if history.sites_evaluated.min() < len(trips) or trips.min() < len(history):
        rounds = f"{len(history):,} round{'s' * (len(history) != 1)}"
        counts = listed(f"{name} trained in {count:,}" for name, count in trips.items())
        yield f"Not every site took part throughout: of {rounds}, {counts}."
    if left_out := dict(run.experiment.task).get("left_out"):
        yield f"The run left out {listed(left_out)}, which had never connected."
