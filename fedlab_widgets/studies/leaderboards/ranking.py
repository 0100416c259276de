"""The order of a leaderboard's rows, their ranks, and which of them the seeds cannot tell apart."""

from __future__ import annotations

import itertools
import math
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ...runs.comparison.constant import is_no_better
from ...runs.comparison.rule import Effect, over_seeds
from ...runs.report.run_metrics import Metric
from .entries import Row
from .problems import Challenge

Wins = Collection[tuple[str, str]]  # pairs of a row and one that it beats


class Standing(NamedTuple):
    """A row's place. In a trade-off, `rank` is 1 on the frontier, 2 on that of the remaining rows, and so on.

    A row that leaves the setting has no rank. `frontier` is "undecided" for an unbeaten row if another has the better
    mean in both columns, "yes" for other unbeaten rows, and otherwise empty.
    """

    name: str
    rank: int | None
    tied_with: tuple[str, ...]
    frontier: str


def values_of(row: Row, metric: str) -> np.ndarray:
    """A metric by seed: NaN where a run failed, and an infinite epsilon for a run without privacy."""
    values = np.array(row.values[metric], dtype=float)
    return np.nan_to_num(values, nan=math.inf) if metric == "epsilon" and not has_failed(row) else values


def has_failed(row: Row) -> bool:
    return None in next(iter(row.values.values()))


def is_constant(challenge: Challenge, row: Row) -> bool:
    """Whether a row is no better than always predicting the majority class."""
    if row.constant is None or has_failed(row):
        return False
    effect = over_seeds(challenge.metric, [row.constant] * row.seeds, values_of(row, challenge.metric.name))
    return is_no_better(effect)


def effect_of(metric: Metric, row: Row, reference: Row) -> Effect:
    """How a row differs from another, on the seeds that both have."""
    shared = min(row.seeds, reference.seeds)
    before, after = (values_of(each, metric.name)[:shared] for each in (reference, row))
    return over_seeds(metric, before, after)


def standings(challenge: Challenge, rows: Mapping[str, Row]) -> list[Standing]:
    """The rows from the best to the worst, or by falling cost in a trade-off.

    Those that failed or are no better than a constant share the last rank. Those that leave the setting follow.
    """
    eligible = {name: row for name, row in rows.items() if not row.marks}
    last = [name for name, row in eligible.items() if has_failed(row) or is_constant(challenge, row)]
    order = _order(challenge, {name: row for name, row in eligible.items() if name not in last})
    effects = {
        (name, other): [effect_of(metric, rows[name], rows[other]) for metric in challenge.metrics]
        for name, other in itertools.permutations(order, 2)
    }
    wins = {pair for pair, own in effects.items() if _is_win(own)}
    ties = [pair for pair, own in effects.items() if not any(effect.direction for effect in own)]
    leads = {pair for pair, own in effects.items() if all(effect.gain > 0 for effect in own)}
    # With few seeds, a row is hard to beat. That must not lift it above rows that have more.
    presumed_wins = {(name, other) for name, other in leads if rows[name].seeds > rows[other].seeds}
    ranks = _layers(order, wins | presumed_wins) if challenge.cost else _shared_places(order, wins)
    last_rank = max(ranks.values(), default=1) + 1 if challenge.cost else len(order) + 1
    ranks |= dict.fromkeys(last, last_rank)
    beaten, trailing = ({other for _, other in pairs} for pairs in (wins, leads))
    unbeaten = [name for name in order if challenge.cost and name not in beaten]
    frontier = {name: "undecided" if name in trailing else "yes" for name in unbeaten}
    return [
        Standing(name, ranks.get(name), tuple(other for own, other in ties if own == name), frontier.get(name, ""))
        for name in dict.fromkeys([*order, *last, *rows])
    ]


def _is_win(effects: Sequence[Effect]) -> bool:
    return all(map(_is_no_worse, effects)) and any(effect.verdict == "better" for effect in effects)


def _is_no_worse(effect: Effect) -> bool:
    """Whether the interval shows no loss, and admits at most a negligible one."""
    least, most = (-effect.high, -effect.low) if effect.metric.higher_is_better else (effect.low, effect.high)
    # Small losses would add up along a frontier. But a calibrated epsilon of 2 is no worse than one of 1.999.
    shows_loss = least > 0 and bool(effect.metric.unit)
    return not shows_loss and most <= effect.tolerance


def _order(challenge: Challenge, rows: Mapping[str, Row]) -> list[str]:
    """By the number of rows that lead on the shared seeds, so that easy seeds do not lift a row that has few."""

    def means(row: Row, seeds: int) -> list[float]:
        return [values_of(row, metric.name)[:seeds].mean() for metric in reversed(challenge.metrics)]

    order: list[str] = []
    for name in sorted(rows, key=lambda name: -rows[name].seeds):
        row = rows[name]
        ahead = sum(means(rows[other], row.seeds) >= means(row, row.seeds) for other in order)
        order.insert(ahead, name)
    return order


def _shared_places(order: Sequence[str], wins: Wins) -> dict[str, int]:
    """A row shares the rank of the one above it, unless a row of that rank beats it."""
    ranks: dict[str, int] = {}
    rank = 1
    for place, name in enumerate(order, 1):
        if any((other, name) in wins for other in order[rank - 1 : place]):
            rank = place
        ranks[name] = rank
    return ranks


def _layers(order: Sequence[str], wins: Wins) -> dict[str, int]:
    """Non-dominated sorting."""
    ranks: dict[str, int] = {}
    while left := [name for name in order if name not in ranks]:
        unbeaten = [name for name in left if not any((other, name) in wins for other in left)]
        # Rows with different numbers of seeds can beat each other in a cycle.
        ranks |= dict.fromkeys(unbeaten or left, max(ranks.values(), default=0) + 1)
    return ranks
