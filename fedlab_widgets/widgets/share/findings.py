"""The comparisons that a saved page holds, because it has no Python to make them when its reader asks."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import permutations
from typing import Any

import numpy as np

from ...runs.comparison.pair import share_a_duration
from ..lab.findings import Findings, Side
from .menus import Menu

# These bound the page's size, and the time to save it.
MAX_PAIRS = 1000  # that are compared at their ends
MAX_EARLIER = 360  # comparisons in earlier rounds, of all pairs together
MAX_ROUNDS = 100  # of those, for one pair
USUAL_CLIENTS = 30  # with more arrows in each comparison, there are fewer comparisons


def saved_findings(
    sides: Mapping[int, Side],
    tasks: Sequence[str],
    criteria: Sequence[Collection[str]],
    menus: Sequence[Menu],
    reference: int | None = None,
) -> list[dict[int, list[dict[str, Any]]]]:
    """Compare the runs of a page. If there are too many pairs, those that differ in the fewest menus are kept.

    Args:
        sides: By its index, each run that finished a round.
        tasks: Each run's data. Only runs on the same data are compared.
        criteria: Each run's fairness criteria.
        menus: The page's menus; none if the runs are chips.
        reference: The only run that the others are compared with, if the reader has no choice.

    Returns:
        For each run, by the index of the reference, `Findings.at` some rounds and then at the end.
    """
    pairs = [
        (own, other)
        for own, other in permutations(sides, 2)
        if tasks[own] == tasks[other] and reference in (None, other)
    ]
    pairs.sort(key=lambda pair: _remoteness(menus, *pair))
    clients = max((len(side.record.start.clients) for side in sides.values() if side.results.applies), default=0)
    share = USUAL_CLIENTS / max(clients, USUAL_CLIENTS)
    pairs = pairs[: max(int(share * MAX_PAIRS), len(sides))]
    neighbours = {pair for pair in pairs if reference is not None or _remoteness(menus, *pair)[0] <= 1}
    earlier = min(int(share * MAX_EARLIER) // max(len(neighbours), 1), MAX_ROUNDS)
    found: list[dict[int, list[dict[str, Any]]]] = [{} for _ in tasks]
    for own, other in pairs:
        findings = Findings(sides[other], sides[own])
        rounds = _spaced_rounds(sides[other], sides[own], earlier) if (own, other) in neighbours else []
        found[own][other] = [findings.at(round, criteria[own]) for round in (*rounds, None)]
    return found


def _remoteness(menus: Sequence[Menu], own: int, other: int) -> tuple[int, list[tuple[int, int]]]:
    """In how many menus two runs differ, and then the reference's options: a page opens with the first of the first."""
    differing = [i for i, menu in enumerate(menus) if menu.chosen[own] != menu.chosen[other]]
    settings = [i for i in differing if menus[i].key != "run"]
    distance = 1 + any(menus[i].key == "seed" for i in settings) if settings != differing else len(settings)
    return distance, [(menus[i].chosen[other], i) for i in differing]


def _spaced_rounds(before: Side, after: Side, most: int) -> list[int]:
    compared = {*after.record.evaluations}
    if not share_a_duration(before.record, after.record):
        compared &= before.record.evaluations.keys()
    rounds = [round for round in sorted(compared) if 0 < round < after.record.last_round]
    places = np.linspace(0, len(rounds), min(most, len(rounds)), endpoint=False)
    return [rounds[int(place)] for place in places]
