"""What corrections share that keep a mean of their clients' states under the aggregator's weights."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...core.spec.problem import Problem

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...experiments.experiment import Experiment


def mean_weight(ctx: RoundContext) -> float:
    """The mean of the aggregator's weights over all eligible clients."""
    weigh, sizes, eligible = ctx.plan.experiment.aggregate.weigh, ctx.world.shards.train, ctx.world.eligible
    return max(float(weigh(sizes if isinstance(eligible, range) else sizes[list(eligible)]).mean()), 1e-300)


def privacy_misfits(e: Experiment, state: str) -> Iterator[Problem]:
    """Central privacy hides the sums that unequal weights need."""
    if not e.aggregate.equal_weights and e.privatise is not None and e.privatise.central:
        yield Problem(f"privatise = {e.privatise._title} releases only the weighted sum, in which {state} would be "
                      "weighted twice", "set aggregate.weights to 'uniform'", "privatise aggregate.weights")
