"""What a page shows of a run against its reference: the sentence, and each client's change."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...runs.comparison.contrast import Contrast
from ...runs.comparison.pair import Pair
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Effect
from ...runs.report.client_results import ClientResults
from ...runs.report.run_metrics import BYTE_COLUMNS, DISPARITIES
from .sentence import sentence


class Side(NamedTuple):
    """One of two runs, and its clients' results on the stage."""

    record: Record
    results: ClientResults


class Findings:
    """Compares two runs in any of their rounds. `lead` is as in `Contrast`."""

    def __init__(self, before: Side, after: Side, lead: str = "") -> None:
        self._before, self._after = before, after
        self._contrast = Contrast([before.record], [after.record], lead)

    def at(self, round: int | None, criteria: Iterable[str]) -> dict[str, Any]:
        """The comparison up to a round, or for None at the runs' ends, as `sentence.js` and `results.js` read it.

        It has the two compared `rounds`, the `sentences` by fairness criterion, and the `arrows` of the clients'
        "metric". There are no arrows unless both runs have the same clients.
        """
        difference = self._contrast.at(round)
        pair = Pair(self._before.record, self._after.record, round)
        arrows = {}
        if not difference.obstacle and self._after.results.applies and pair.has_same_clients:
            effects = pair.client_effects()
            if difference.constant[1]:  # it gets no praise
                effects = {client: effect for client, effect in effects.items() if effect.gain < 0}
            arrows["metric"] = _arrows(effects)
        sentences = {criterion: sentence(difference, self._after.record, criterion) for criterion in criteria}
        return {"rounds": pair.rounds, "plot": _plot(difference.leading), "sentences": sentences, "arrows": arrows}


def _plot(leading: Iterable[str]) -> str:
    """The key in plots.js of the picture of the first of these metrics. What ε has cost shows in the one after it."""
    metric = next((name for name in leading if name != "epsilon"), "")
    if metric in BYTE_COLUMNS:
        return "bought"
    if metric in DISPARITIES:
        return "rates"
    return "clients" if metric == "worst_client" else "convergence"


def _arrows(effects: Mapping[int, Effect]) -> list[tuple[int, float, bool]]:
    """Each client that moved: its ID, its gain, and whether that is clear."""
    arrows = []
    for client, effect in effects.items():
        if effect.direction or effect.exceeds_tolerance:
            arrows.append((client, float(f"{effect.gain:.3g}"), bool(effect.direction)))
    return arrows
