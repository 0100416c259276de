"""Two runs' summaries over the same clients.

Each run leaves out its own attackers, so making the worst client malicious would seem to help the worst client.
"""

from __future__ import annotations

from copy import copy

from ...engine.metrics.scoring import spread
from ...parts.evaluate.accuracy import ACROSS_CLIENTS
from .record import Curve, Record


def on_honest_clients(first: Record, second: Record, rounds: tuple[int, int]) -> tuple[Record, Record]:
    """The two records with their mean, worst and best client among those that are honest in both."""
    left_out = first.attackers(rounds[0]) | second.attackers(rounds[1])
    if not left_out or first.client_curves.keys() != second.client_curves.keys():
        return first, second
    if first.client_curves.keys() <= left_out:
        return first, second
    return _without(first, left_out), _without(second, left_out)


def _without(record: Record, clients: frozenset[int]) -> Record:
    honest = [curve for client, curve in record.client_curves.items() if client not in clients]
    curves: dict[str, Curve] = {name: {} for name in ACROSS_CLIENTS}
    for round in sorted({round for curve in honest for round in curve}):
        summaries = spread([curve[round] for curve in honest if round in curve], record.metric.higher_is_better)
        for name, value in zip(ACROSS_CLIENTS, summaries, strict=True):
            curves[name][round] = value
    restricted = copy(record)
    restricted.left_out = clients
    restricted.scores = record.scores | {name: curve for name, curve in curves.items() if name in record.scores}
    return restricted
