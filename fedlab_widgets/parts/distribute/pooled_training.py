"""The distribution of the centralised baseline."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar

from ...core.spec.part import part
from ...core.spec.problem import Problem
from .keep_layers import LocalLayers


@part
class PooledTraining(LocalLayers):
    """Train one model on the pooled samples of all clients, and transmit nothing. `fl.Centralised` uses it.

    The experiment wraps its partition in `Pooled` for as long as it has this part. The single client starts each round
    from its own weights [P], and trains in every round, however the setting samples its clients.

    Raises BadInput as the partition does. Source: textbook.
    """

    label = "Pooled training"
    when = "for the centralised baseline"
    in_menu = "no"
    pools: ClassVar[bool] = True

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from super().remarks(plan)
        if (rate := plan.participation.rate) < 1:
            yield Problem(
                f"with this schedule, centralised training takes place in only {rate:.0%} of the rounds",
                "set schedule to fl.Synchronous() for this baseline",
                "schedule",
            )

    def phrase(self) -> str:
        return super().phrase()
