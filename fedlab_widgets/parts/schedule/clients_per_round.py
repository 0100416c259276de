"""The keyword `clients_per_round`, which experiments, sweeps and `fl.Synchronous` take in place of a sampler."""

from __future__ import annotations

from collections.abc import Iterator
from numbers import Integral
from typing import Any

from ...core.errors import BadInput
from ...core.spec.problem import Problem

PER_ROUND = "clients_per_round"


def check_count(count: Any) -> None:
    """A float is refused even if it is whole, since 1.0 is more likely to mean all clients than one."""
    if isinstance(count, bool) or not isinstance(count, Integral) or count < 1:
        raise BadInput(
            f"{PER_ROUND} = {count!r:.40} must be a number of clients, as an integer of at least 1; for a share of "
            "the clients use fraction_fit, and for all the sampler fl.AllClients()"
        )


def too_many(count: int, e: Any, clients: int) -> Iterator[Problem]:
    """The problem of a sampler whose `m` exceeds the stated clients. If the data count them, `m` is a maximum."""
    if e.stated_clients and count > (eligible := len(e.participation(clients).eligible)):
        yield Problem(
            f"{PER_ROUND} = {count:,} (schedule.sampler.m) exceeds the {eligible:,} clients that may participate",
            "lower it, or add clients",
            "schedule.sampler.m",
            [{".m": eligible}],
        )
