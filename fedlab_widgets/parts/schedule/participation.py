"""What a schedule or a sampler declares about who takes part."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Annotated, Any

import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import OMIT_DEFAULT

if TYPE_CHECKING:
    from ...core.world import World
    from ..aggregate.base import Aggregate

Unseen = Annotated[float, Field(ge=0, lt=1, title="unseen clients", json_schema_extra=OMIT_DEFAULT, description=(
    "fraction of clients that never train, and are evaluated before and after they adapt the model"))]


@lru_cache(maxsize=8)
def may_train(clients: int, unseen: float) -> torch.Tensor:
    """A mask [N] that leaves out at least one client if `unseen` > 0, but never all. Do not modify it."""
    count = min(max(round(unseen * clients), unseen > 0), clients - 1)
    mask = torch.ones(clients, dtype=torch.bool)
    if count > 0:   # not by the run's seed: tuning uses other seeds, and must hold out the same clients
        mask[seeds.permutations(seeds.keys(0, "unseen clients", 0, 0), clients)[:count]] = False
    return mask


@lru_cache(maxsize=8)
def training_clients(clients: int, unseen: float) -> Sequence[int]:
    """The same as ascending IDs."""
    return tuple(may_train(clients, unseen).nonzero()[:, 0].tolist()) if unseen else range(clients)


@dataclass(frozen=True)
class Participation:
    """What is known before a run about who takes part. Forecasts and the privacy accountant rely on it.

    Args:
        eligible: The IDs that may ever participate: `range(clients)` for all, or an ascending tuple.
        rate: The probability that an eligible client reports in a round, allowing for dropout.
        sampling: The sampling scheme for the privacy accountant (see `core.accounting`), or None if none applies.
        exact: Whether every round has the same, known number of clients, so that communication forecasts are exact.
        invited: The expected number of clients that download the model in a round. By default, those that report.
        reports: Computes `participants` from the `World`, where `rate` does not determine it.
        weights: Computes `total_weight` from the `World` and the aggregator, where the schedule reweights clients.

    >>> Participation(range(10), rate=0.5).sampled
    5.0
    """

    eligible: Sequence[int]
    rate: float
    sampling: Any = None
    exact: bool = False
    invited: float | None = None
    reports: Callable[[World], float] | None = None
    weights: Callable[[World, Aggregate], float] | None = None

    @property
    def sampled(self) -> float:
        """The expected number of clients that download the model in a round."""
        return self.rate * len(self.eligible) if self.invited is None else self.invited

    def participants(self, world: World) -> float:
        """The expected number of clients that report in a round."""
        return self.reports(world) if self.reports else self.rate * len(self.eligible)

    def total_weight(self, world: World, aggregate: Aggregate) -> float:
        """The expected sum of aggregation weights in a round."""
        if self.weights:
            return self.weights(world, aggregate)
        sizes = world.shards.train if isinstance(self.eligible, range) else world.shards.train[list(self.eligible)]
        return self.rate * float(aggregate.weigh(sizes).sum())
