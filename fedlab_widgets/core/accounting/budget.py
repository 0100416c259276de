"""How training and released statistics share one epsilon.

Gaussian mechanisms with noise multipliers z_i compose exactly to one with 1 / z^2 = sum 1 / z_i^2, so 1 / z^2 is the
*cost* of a release. A statistic gets its share of the cost that the whole budget would allow. Training then gets the
least noise with which the composition of both meets the target.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import Enum
from functools import lru_cache
from typing import NamedTuple

from .accountant import HOPELESS, LEAST_NOISE, Everyone, Ledger

TRAINING = "training"   # its name in a guarantee's breakdown
TOLERANCE = 0.999       # the fraction of a target that calibration must reach


class Timing(Enum):
    """When a statistic is released. Before and after the rounds every client reports, and in a round its cohort."""

    FIRST = "once, before the first round"
    EACH = "in every round"
    LAST = "once, after the last round"


class Demand(NamedTuple):
    """What the accountant must know about a statistic."""

    name: str
    timing: Timing
    share: float


@dataclass(frozen=True)
class StatisticsNoise:
    """The noise multiplier of each statistic."""

    multipliers: tuple[tuple[Demand, float], ...] = ()

    @classmethod
    def sharing(cls, demands: Iterable[Demand], once: float, each_round: float) -> StatisticsNoise:
        """Divide a budget that would allow one release with the multiplier `once`, or all rounds with `each_round`."""
        return cls(tuple((demand, (each_round if demand.timing is Timing.EACH else once) / math.sqrt(demand.share))
                         for demand in demands))

    def __getitem__(self, demand: Demand) -> float:
        return dict(self.multipliers)[demand]

    def cost(self, rounds: int, first: bool = True, last: bool = True) -> float:
        """The cost of the releases in so many rounds, and of those before and after them.

        A statistic is without noise only if training is, whose epsilon is then infinite.
        """
        times = {Timing.FIRST: int(first), Timing.EACH: rounds, Timing.LAST: int(last)}
        return sum(times[demand.timing] / z**2 for demand, z in self.multipliers if z)

    def separately(self) -> dict[str, StatisticsNoise]:
        """Each statistic alone, by name."""
        return {demand.name: StatisticsNoise(((demand, z),)) for demand, z in self.multipliers}


@lru_cache(maxsize=256)
def single_release(epsilon: float, delta: float) -> float:
    """The noise multiplier of one Gaussian mechanism that spends epsilon, which is limited to a useful range."""
    from dp_accounting import get_sigma_gaussian

    return float(get_sigma_gaussian(min(max(epsilon, 1e-6), 100.0), delta))


def epsilon_of_cost(cost: float, delta: float) -> float:
    """The epsilon of Gaussian mechanisms without sampling."""
    return Ledger(Everyone(), cost**-0.5, delta).epsilon(1) if cost else 0.0


def noise_for_target(spent: Callable[[float], float], target: float, guess: float,
                     tolerance: float = TOLERANCE) -> float:
    """The noise multiplier whose epsilon is just below the target. Raises ValueError if there is none.

    An evaluation takes up to a second. Epsilon is nearly a power of the noise, so secant steps on the logarithms need
    one to four from a good guess, where a library's bracketing needs ten.
    """
    low, high, z = 2 * LEAST_NOISE, math.inf, max(guess, 4 * LEAST_NOISE)
    slope, previous = -1.3, None
    for _ in range(60):
        epsilon = spent(z)
        low, high = (z, high) if epsilon > target else (low, z)
        if tolerance * target <= epsilon <= target or high / low < 1.0001:
            break
        error = math.log(min(max(epsilon, 1e-3 * target), HOPELESS) / (target * math.sqrt(tolerance)))
        if previous is not None:
            slope = min((error - previous[1]) / math.log(z / previous[0]), -0.1)
        previous = z, error
        z *= math.exp(min(max(-error / slope, -0.5), 1.0))
        if not low < z < high:
            z = math.sqrt(low * min(high, 4 * low))
        if z > 1e9:
            break
    if high == math.inf:
        raise ValueError(f"epsilon is {target!r} but must be achievable with finite noise; use a larger epsilon.")
    return high
