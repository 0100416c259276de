"""The order of a leaderboard's rows, and which of them the seeds cannot tell apart."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from .entries import Row
from .problems import Challenge


class Standing(NamedTuple):
    """A row's place. In a trade-off, `rank` is 1 on the frontier, 2 on that of the remaining rows, and so on."""

    name: str
    rank: int
    tied_with: tuple[str, ...]


def values_of(row: Row, metric: str) -> np.ndarray:
    """A metric by seed: NaN where a run failed, and an infinite epsilon for a run without privacy."""
    values = np.array(row.values[metric], dtype=float)
    return np.nan_to_num(values, nan=math.inf) if metric == "epsilon" and not has_failed(row) else values


def has_failed(row: Row) -> bool:
    return None in next(iter(row.values.values()))


def direction(values: np.ndarray, baseline: np.ndarray) -> int:
    """1 if higher on every seed and by more than both standard deviations on average, -1 if lower, otherwise 0.

    With three seeds a t-test would be too weak: it cannot tell 91 ± 0.5 from 77 ± 5.

    >>> direction(np.array([3.0, 4.0, 5.0]), np.array([1.0, 2.0, 3.0])), direction(np.ones(3), np.array([2.0, 0.9, 3]))
    (1, 0)
    """
    if np.array_equal(values, baseline):
        return 0
    gains = values - baseline
    spread = max(values.std(ddof=1), baseline.std(ddof=1)) if len(gains) > 1 and np.isfinite(gains).all() else 0
    if gains.min() * gains.max() <= 0 or abs(gains.mean()) <= spread:
        return 0
    return int(np.sign(gains[0]))


def standings(challenge: Challenge, rows: Mapping[str, Row]) -> list[Standing]:
    """The rows from the best to the worst, or by falling cost in a trade-off. Those with a failed run come last."""
    scores = {name: _scores(challenge, row) for name, row in rows.items() if not has_failed(row)}
    means = {name: values.mean(1) for name, values in scores.items()}
    order = sorted(means, key=lambda name: (means[name][1:].tolist(), -means[name][0]))
    ranks = _layers(means) if challenge.cost else {name: place for place, name in enumerate(order, 1)}
    found = [Standing(name, ranks[name], tuple(other for other in order if other != name
                                               and not any(map(direction, scores[name], scores[other]))))
             for name in order]
    failed, last = [name for name in rows if name not in scores], max(ranks.values(), default=0) + 1
    return found + [Standing(name, last, tuple(other for other in failed if other != name)) for name in failed]


def _scores(challenge: Challenge, row: Row) -> np.ndarray:
    """The metric and any cost by seed [metrics, seeds], such that higher is better."""
    scores = [values_of(row, challenge.metric.name)]
    if challenge.cost:
        # Rounded, because a calibrated epsilon of 1.999 is no better than one of 2.
        costs = np.nan_to_num(values_of(row, challenge.cost.name), nan=math.inf, posinf=math.inf)
        scores.append(-np.array([float(f"{cost:.3g}") for cost in costs]))
    return np.stack(scores)


def _layers(means: Mapping[str, np.ndarray]) -> dict[str, int]:
    """Non-dominated sorting."""
    ranks: dict[str, int] = {}
    while left := {name: own for name, own in means.items() if name not in ranks}:
        layer = max(ranks.values(), default=0) + 1
        ranks |= {name: layer for name, own in left.items()
                  if not any((other >= own).all() and (other > own).any() for other in left.values())}
    return ranks
