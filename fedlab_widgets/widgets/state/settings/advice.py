"""What would make a privacy mechanism work better."""

from __future__ import annotations

from typing import Any

from ....engine.build_world import rows_of
from ....experiments.experiment import Experiment
from ....experiments.privacy_choice import are_few

MANY = 500  # clients that are offered where there are too few for client-level DP
NOISE_AT_EPSILON_1 = 4.0  # roughly the noise multiplier of one round; calibrating it would delay the answer
CLIENTS_PER_NOISE = 9  # per unit of the noise multiplier: with as few, a small model still learns


def more_clients(e: Experiment) -> tuple[str, dict[str, Any]] | None:
    """Advice to use more clients, who share the central noise, and the changes for it.

    More clients are offered only where the data allow enough of them to help. That rules out local noise, and
    mechanisms that need a schedule of their own.
    """
    clients = e.stated_clients
    if e.privatise is None or not e.privatise.central:
        return None
    if not isinstance(clients, int) or not are_few(clients):
        return None
    many = min(MANY, len(rows_of(e.task).y) // 200 * 10)
    settings = dict(e.privatise)
    epsilon = settings.get("epsilon")
    noise = NOISE_AT_EPSILON_1 * e.rounds**0.5 / epsilon if epsilon else settings.get("noise_multiplier") or 0
    helps = many > clients and 0 < noise * CLIENTS_PER_NOISE <= many and "schedule" not in e.privatise.example()
    return (
        None
        if not helps
        else (f"With {clients} clients the noise dominates the updates: use {many}", {"partition.clients": many})
    )
