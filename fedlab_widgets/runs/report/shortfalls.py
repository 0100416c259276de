"""Where a run did less than its settings say. Its summary and its methods text both state this."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...core.events import Warned
from ...core.text import listed
from ...parts.fairness.base import PARTIAL

if TYPE_CHECKING:
    from ..run import Run


def partial_mitigations(run: Run) -> Iterator[str]:
    """A sentence for each reason why a fairness mitigation left some groups as they were."""
    findings = (event.problem.text for event in run.events if isinstance(event, Warned) and event.mark == PARTIAL)
    for finding in dict.fromkeys(findings):
        yield f"The mitigation fell short: {finding}."


def absences(run: Run) -> Iterator[str]:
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
