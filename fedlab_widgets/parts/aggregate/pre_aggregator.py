from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pydantic import Field
from torch import Tensor

from ...core.spec.part import slot
from ...core.stages import Stage
from ...core.types import Cohort
from ...core.world import World
from ..contributions import stages_of
from .base import Aggregate
from .mean import Mean
from .row_math import finite, gathered

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


class Delegating(Aggregate):
    """Base class of aggregators that hand updates on to the aggregator `then`, and weight clients as it does."""

    then: slot(Aggregate) = Field(Mean(), description="aggregator applied afterwards")

    @property
    def heeds_weights(self):
        return self.then.heeds_weights

    @property
    def equal_weights(self):
        return self.then.equal_weights

    def weigh(self, sizes):
        return self.then.weigh(sizes)

    def stands_for(self, count, expected):
        return self.then.stands_for(count, expected)

    def warning(self, count):
        return self.then.warning(count)


class Before(Delegating):
    """Base class of pre-aggregators, which transform the updates [C, D] before the aggregator `then`."""

    tag = "before another rule"

    @abstractmethod
    def mix(self, world: World, x: Tensor, weights: Tensor, cohort: Cohort) -> tuple[Tensor, Tensor]:
        """Transform the updates.

        Args:
            world: The run's data, model and random streams.
            x: Client updates, shape [C, D]. This is a copy and may be modified in place.
            weights: Aggregation weights, shape [C].
            cohort: The round's participants.

        Returns:
            At most C updates and their weights, for the next aggregator.
        """

    @property
    def by_row(self) -> bool:
        """Whether each update is transformed independently, so that batches can be passed on without being stored."""
        return False

    @property
    def folds(self):
        return self.by_row and self.then.folds

    def fold(self, total, rows, weights):
        if not self.by_row:
            return [*(total or ()), rows]
        return self.then.fold(total, self.mix(None, finite(rows), weights, None)[0], weights)

    @property
    def heeds_lengths(self):
        return self.then.heeds_lengths

    def left(self, count: int) -> int:
        """Return the number of updates that `mix` makes from `count` updates."""
        return count

    def init(self, world, space):
        return self.then.init(world, space)

    def stages(self, e: Experiment) -> Iterator[Stage]:
        return stages_of(self.then, e)

    def combine(self, world, total, weights, expected, cohort, mine):
        if self.by_row:
            return self.then.combine(world, total, weights, expected, cohort, mine)
        x, weights = self.mix(world, gathered(total).clone(), weights, cohort)
        return self.then.combine(world, self.then.fold(None, x, weights), weights, expected, cohort[:len(x)], mine)

    def warning(self, count):
        return self.then.warning(self.left(count))


def knows_clients(rule: Aggregate) -> str:
    """The name of the rule, this one or one it hands on to, that must know whose each row is; "" if none must."""
    if getattr(rule, "by_client", False):
        return rule._title
    return knows_clients(rule.then) if hasattr(rule, "then") else ""
