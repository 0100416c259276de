"""The client-level accountant of a run that releases statistics beside its updates."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from ..errors import BadInput
from .accountant import LEAST_NOISE
from .budget import TRAINING, Demand, StatisticsNoise, epsilon_of_cost, noise_for_target, single_release


@dataclass(frozen=True)
class JointLedger:
    """The ledger `training` of the updates, with the statistics of a run of `rounds` rounds.

    The cohort that sends the updates also sends a round's statistics, so the two are one sampled Gaussian mechanism.
    Before and after the rounds all clients report, without amplification by sampling.
    """

    training: Any
    statistics: StatisticsNoise
    rounds: int

    @property
    def noise_multiplier(self) -> float:
        """That of the updates."""
        return self.training.noise_multiplier

    @property
    def delta(self) -> float:
        return self.training.delta

    @property
    def relation(self) -> str:
        return self.training.relation

    @property
    def method(self) -> str:
        return f"{self.training.method}, composed with the Gaussian noise on the fairness statistics"

    def epsilon(self, rounds: int) -> float:
        return self._after(rounds).epsilon(rounds)

    def so_far(self, rounds: int, total: int) -> float:
        return self._after(rounds).so_far(rounds, total)

    def several(self, runs: int, rounds: int) -> float:
        one = self._after(rounds)
        return replace(one, other_cost=runs * one.other_cost).several(runs, rounds)

    def breakdown(self, rounds: int) -> dict[str, float]:
        """The epsilon that training and each statistic would have alone."""
        found = {TRAINING: self.training.epsilon(rounds)}
        for name, alone in self.statistics.separately().items():
            if per_round := alone.cost(1, first=False, last=False):
                found[name] = replace(self.training, noise_multiplier=per_round**-0.5).epsilon(rounds)
            else:
                cost = alone.cost(0, last=rounds >= self.rounds) * self.training.clips**2
                found[name] = epsilon_of_cost(cost, self.delta)
        return found

    def _after(self, rounds: int) -> Any:
        z = self.noise_multiplier
        joint = z / math.sqrt(1 + z**2 * self.statistics.cost(1, first=False, last=False))
        return replace(self.training, noise_multiplier=joint if joint >= LEAST_NOISE else 0.0,
                       other_cost=self.statistics.cost(0, last=rounds >= self.rounds))


@lru_cache(maxsize=64)
def with_statistics(alone: Any, target: float | None, demands: tuple[Demand, ...], rounds: int) -> JointLedger:
    """Add statistics to the ledger that training would have `alone`. Without a target, its noise stays as it is."""
    z = alone.noise_multiplier
    once = alone.clips * single_release(target or alone.epsilon(rounds), alone.delta) if z else 0.0
    statistics = StatisticsNoise.sharing(demands, once, each_round=z)

    def joint(multiplier: float) -> JointLedger:
        return JointLedger(replace(alone, noise_multiplier=multiplier), statistics, rounds)

    if target is None:
        return joint(z)
    guess = z / math.sqrt(1 - sum(demand.share for demand in demands))
    try:
        return joint(noise_for_target(lambda multiplier: joint(multiplier).epsilon(rounds), target, guess))
    except ValueError:
        raise BadInput(f"privatise.epsilon = {target:g} is too small for both training and the fairness statistics; "
                       "raise it, or remove the mitigation") from None
