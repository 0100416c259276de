"""Where a run did less than its settings say. Its summary and its methods text both state this."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ...core.events import Event, Warned
from ...core.text import listed
from ...parts.fairness.base import PARTIAL, VARIANT
from ..store.stored_run import StoredRun


def marks(events: Iterable[Event]) -> list[str]:
    """The clauses with which warnings mark a run in a comparison, such as "ignores the optimiser"; one per topic."""
    by_topic = {event.topic: event.mark for event in events if isinstance(event, Warned) and event.mark}
    return list(by_topic.values())


def departures(run: StoredRun) -> Iterator[str]:
    """A sentence for each mark but those of mitigations, which have fuller ones."""
    for mark in marks(run.events):
        if mark not in (PARTIAL, VARIANT):
            yield f"Note that this run {mark}."


def partial_mitigations(run: StoredRun) -> Iterator[str]:
    """A sentence for each reason why a fairness mitigation left some groups as they were."""
    findings = (event.problem.text for event in run.events if isinstance(event, Warned) and event.mark == PARTIAL)
    for finding in dict.fromkeys(findings):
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
