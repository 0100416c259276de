"""What a page shows of a run against its reference: the sentence, and each client's arrow."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...runs.comparison.contrast import Contrast, few_evaluations_note, post_processing_note
from ...runs.comparison.pair import Pair
from ...runs.comparison.record import Record
from ...runs.comparison.rule import RECENT, Effect, of_single_runs, quantile
from ...runs.report.client_results import ClientResults
from ...runs.report.run_metrics import TOTALS, describe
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
        "metric" and "gap". There are no arrows unless both runs have the same clients.
        """
        difference = self._contrast.at(round)
        pair = Pair(self._before.record, self._after.record, round)
        arrows = {}
        if not difference.obstacle and self._after.results.applies and pair.has_same_clients:
            effects = pair.client_effects()
            if difference.constant[1]:  # it gets no praise
                effects = {client: effect for client, effect in effects.items() if effect.gain < 0}
            arrows["metric"] = _arrows(effects)
            if difference.verdicts.get("parity_gap"):
                arrows["gap"] = _arrows(self._gap_effects(pair.rounds))
        sentences = {criterion: sentence(difference, self._after.record, criterion) for criterion in criteria}
        for each in sentences.values():
            if pair.awaits_post_processing:
                each.reasons.append(post_processing_note())
            elif any(clause.is_finding and _rests_on_few_rounds(pair, clause.metric) for clause in each.clauses):
                each.reasons.append(few_evaluations_note())
        return {"rounds": pair.rounds, "sentences": sentences, "arrows": arrows}

    def _gap_effects(self, rounds: tuple[int, int]) -> dict[int, Effect]:
        """As `Pair.client_effects`, for the size of each client's parity gap."""
        before, after = map(_recent_gaps, (self._before, self._after), rounds)
        clients = [client for client in after if client in before]
        effects = {}
        for client in clients:
            (first, first_error), (second, second_error) = before[client], after[client]
            error = math.hypot(first_error, second_error)
            effects[client] = of_single_runs(describe("parity_gap"), first, second, error, comparisons=len(clients))
        return effects


def _rests_on_few_rounds(pair: Pair, name: str) -> bool:
    return name not in TOTALS and pair.measured(name, all) and not pair.shows_variation(name)


def _recent_gaps(side: Side, round: int) -> dict[int, tuple[list[float], float]]:
    """By client, the sizes of its last gaps up to a round, and the standard error of the last one."""
    recent = [event for number, event in side.record.evaluations.items() if number <= round][-RECENT - 1 :]
    sizes: dict[int, list[float]] = {}
    margins = {}
    for event in recent:
        for result in side.results.of_event(event):
            if result.gap is not None and result.gap_margin is not None:
                sizes.setdefault(result.client, []).append(abs(result.gap))
                margins[result.client] = result.gap_margin
    return {client: (sizes[client], margin / quantile(math.inf)) for client, margin in margins.items()}


def _arrows(effects: Mapping[int, Effect]) -> list[tuple[int, float, bool]]:
    """Each client that moved: its ID, its gain, and whether that is clear."""
    arrows = []
    for client, effect in effects.items():
        if effect.direction or effect.exceeds_tolerance:
            arrows.append((client, float(f"{effect.gain:.3g}"), bool(effect.direction)))
    return arrows
