from __future__ import annotations

from abc import abstractmethod
from typing import Any, Literal

from pydantic import Field
from torch import Tensor

from ...core.spec.problem import Problem
from ...core.types import Cohort, View
from ...core.world import World
from ..distribute.last_sent import LastSent
from .base import Schedule
from .participation import Participation, Unseen, training_clients
from .virtual_clock import Slow, SlowFactor, Spread, work


class Asynchronous(Schedule):
    """Base class of asynchronous schedules, in which every client trains continuously on the model it last received.

    All clients receive the initial model at time 0. A client that reports receives the model that includes its update
    and immediately starts again.
    """

    from_setting = ("spread", "slow", "slow_factor", "unseen")
    heeds_network = True
    only_with = {"slow_factor": ("slow", True)}
    _may_be_moot = ("weights", "staleness")   # FedBuff may be combined with a robust aggregator

    spread: Spread = 0.8
    slow: Slow = 0.0
    slow_factor: SlowFactor = 5.0
    weights: Literal["unbiased", "identical"] = Field(
        "unbiased",
        description="weight clients by their inverse reporting frequency, so that fast ones do not dominate, or "
                    "equally")
    staleness: float = Field(0.0, ge=0, le=10, description=(
        "exponent a of the discount (1 + s)^-a for an update that is s rounds stale; 0 for none"))
    unseen: Unseen = 0.0

    def participation(self, clients):
        eligible = training_clients(clients, self.unseen)
        # Arrivals follow from the clock: nothing is drawn that could amplify privacy.
        return Participation(eligible, self.rate(len(eligible)), weights=self._total_weight)

    @abstractmethod
    def rate(self, clients: int) -> float:
        """Return the mean number of reports per client and round."""

    @abstractmethod
    def frequency(self, world: World) -> tuple[Tensor, Tensor]:
        """Return each client's reports per round [N], and the same discounted for staleness [N]."""

    def _total_weight(self, world, aggregate):
        often, discounted = self.frequency(world)
        count = discounted / often.clamp(min=1e-300) if self.weights == "unbiased" else discounted
        return float(count @ aggregate.weigh(world.shards.train))

    def cohort(self, world: World, state, ids: Tensor, begun: Tensor, time: float) -> Cohort:
        """Build the cohort of the clients `ids` [C], which started from the models of the rounds `begun` [C]."""
        weights = (state.round + 1 - begun).double() ** -self.staleness
        if self.weights == "unbiased":
            weights = weights / self.frequency(world)[0][ids]
        return Cohort(state.round + 1, ids, world.shards.train[ids], weights, begun, len(ids), time,
                      work=work(world, self, ids))

    def misfits(self, e):
        if not isinstance(e.distribute, LastSent):
            yield Problem(f"schedule = {self._title} has clients train on stale models, which distribute = "
                          f"{e.distribute._title} does not store", "set distribute to 'last_sent'", "distribute")

    def moot(self, e):
        return {} if e.aggregate.heeds_weights else {"weights": "identical", "staleness": 0.0}

    def remarks(self, plan):
        rule = plan.experiment.aggregate
        if not rule.heeds_weights:
            yield (f"aggregate = {rule._title} ignores aggregation weights, so clients that report often have more "
                   "influence, and schedule.weights and schedule.staleness have no effect")

    def views(self, plan, state, cohort):
        if not len(cohort):
            return {}
        age = (cohort.round - 1 - cohort.versions).double()
        return {"staleness": View(
            "lines", "Staleness",
            "Rounds since this round's clients received their model. Only evaluated rounds are shown.",
            ("min", "median", "max"), (float(age.min()), float(age.quantile(0.5)), float(age.max())))}

    def phrase_of_speeds(self) -> str:
        """Describe the clients' speeds and weights for the methods text."""
        tail = (f", except for a fraction {self.slow:g} of stragglers that took {self.slow_factor:g} times as "
                "long") if self.slow else ""
        more = ", each scaled by the inverse of its client's reporting frequency" if self.weights == "unbiased" else ""
        more += f", discounted by (1 + s)^-{self.staleness:g} at staleness s" if self.staleness else ""
        return (f"{more}; all clients trained continuously, the fastest taking {100 * self.spread:g}% less time than "
                f"the slowest{tail}")

    def example(self) -> dict[str, Any]:
        return {"distribute": "last_sent",
                "aggregate": {"part": "mean", "weights": "uniform", "denominator": "expected"}}
