"""The sample-level account of DP-SGD: each client's noise, and its epsilon with the statistics that it releases."""

from __future__ import annotations

import heapq
import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from itertools import groupby
from typing import NamedTuple

from .accountant import is_too_little
from .budget import TOLERANCE, TRAINING, Demand, StatisticsNoise, epsilon_of_cost, noise_for_target, single_release
from .round_losses import RoundLoss, epsilon_after
from .worst_client import worst_epsilon

LEVELS = 12     # different noise multipliers at most, since each needs its own accountant
TARGETS = 100   # different epsilons of the clients at most, for the same reason
SIMILAR = 1.02  # clients whose sizes are within this ratio always share one
# If clients train unequally often, most stay far below the target. All levels but the first then need only come close.
UNEVEN_TOLERANCE = 0.95


class Workload(NamedTuple):
    """What clients of one size do in a round."""

    size: int
    rate: float
    steps: int


@dataclass(frozen=True)
class SampleAccount:
    """The noise of a run. `workloads` and the noise `multipliers` of training are given by a client's size."""

    workloads: Mapping[int, Workload]
    multipliers: Mapping[int, float]
    statistics: StatisticsNoise
    delta: float
    has_target: bool = False
    is_quick: bool = False   # False for the slower search of some stored runs, which found slightly other noise
    attempts: int = 1        # how often the statistics before the first round and after the last may have been drawn

    def epsilon(self, clients: Iterable[tuple[int, int]], finished: bool) -> float:
        """The largest epsilon of these clients, each given by its size and the rounds that it participated in."""
        most = dict(sorted(clients))
        if self.statistics.multipliers and not all(self.multipliers.values()):
            return math.inf
        if self.has_target or self.statistics.multipliers:
            return self._largest(most, finished)
        # One multiplier for all, with the accountant that stored runs have always reported.
        work = [(self.workloads[size].rate, self.workloads[size].steps * rounds) for size, rounds in most.items()]
        multiplier = max(self.multipliers.values())
        return worst_epsilon(work, 0.0 if is_too_little(multiplier) else multiplier, self.delta)

    def _largest(self, rounds: Mapping[int, int], finished: bool) -> float:
        """Halve the group of sizes with the highest bound, until that bound is a client's own epsilon."""
        each = self.statistics.cost(1, first=False, last=False)
        other = self.attempts * self.statistics.cost(0, last=finished)

        def bounded(sizes: list[int]) -> tuple[float, list[int]]:
            worst = RoundLoss(self.workloads[sizes[0]].rate, self.workloads[sizes[-1]].steps,
                              self.multipliers[sizes[0]], each, self.is_quick)
            return -epsilon_after(worst, max(rounds[size] for size in sizes), other, self.delta), sizes

        levels = [[*sizes] for _, sizes in groupby(rounds, self.multipliers.get)]
        groups = sorted(bounded(self._undominated(sizes, rounds) if self.is_quick else sizes) for sizes in levels)
        while groups:
            bound, sizes = heapq.heappop(groups)
            if len(sizes) == 1:
                return -bound
            heapq.heappush(groups, bounded(sizes[:len(sizes) // 2]))
            heapq.heappush(groups, bounded(sizes[len(sizes) // 2:]))
        return 0.0

    def _undominated(self, sizes: list[int], rounds: Mapping[int, int]) -> list[int]:
        """Of ascending sizes with the same noise, those with more rounds or more steps in all than every smaller one.

        A smaller client samples at a higher rate, so otherwise it spends at least as much.
        """
        kept: dict[int, int] = {}
        for size in sizes:
            steps = self.workloads[size].steps * rounds[size]
            if all(steps > its_steps or rounds[size] > rounds[smaller] for smaller, its_steps in kept.items()):
                kept[size] = steps
        return [*kept]

    def for_all(self, workloads: Iterable[Workload]) -> SampleAccount:
        """The account in which these have the noise of its only workload, whose rate and steps they share."""
        (multiplier,) = self.multipliers.values()
        by_size = {work.size: work for work in workloads}
        return replace(self, workloads=by_size, multipliers=dict.fromkeys(by_size, multiplier))

    def with_less_noise(self, fraction: float) -> SampleAccount:
        """The account against someone to whom only this fraction of all the noise's variance is unknown."""
        scale = math.sqrt(fraction)
        statistics = StatisticsNoise(tuple((demand, scale * z) for demand, z in self.statistics.multipliers))
        multipliers = {size: scale * z for size, z in self.multipliers.items()}
        return replace(self, multipliers=multipliers, statistics=statistics)

    def breakdown(self, clients: list[tuple[int, int]], finished: bool) -> dict[str, float]:
        """The largest epsilon that training and each statistic would have alone."""
        rounds = max((rounds for _, rounds in clients), default=0)
        found = {TRAINING: replace(self, statistics=StatisticsNoise()).epsilon(clients, finished)}
        for name, alone in self.statistics.separately().items():
            found[name] = epsilon_of_cost(alone.cost(rounds, last=finished), self.delta)
        return found


@lru_cache(maxsize=64)
def with_noise(workloads: tuple[Workload, ...], rounds: int, multiplier: float, delta: float,
               demands: tuple[Demand, ...]) -> SampleAccount:
    """The account for a given noise multiplier. Statistics are noised as if the epsilon of training were the target."""
    once = 0.0
    if demands and multiplier and not is_too_little(multiplier):
        in_all = [(work.rate, work.steps * rounds) for work in workloads]
        once = single_release(worst_epsilon(in_all, multiplier, delta), delta)
    return SampleAccount({work.size: work for work in workloads}, {work.size: multiplier for work in workloads},
                         StatisticsNoise.sharing(demands, once, once * math.sqrt(rounds)), delta)


@lru_cache(maxsize=2 * TARGETS)
def with_target(workloads: tuple[Workload, ...], participations: tuple[int, ...], epsilon: float, delta: float,
                statistics: StatisticsNoise, is_quick: bool) -> SampleAccount:
    """The account in which each workload spends epsilon in its `participations`. Raises ValueError for none."""
    once, rounds = single_release(epsilon, delta), dict(zip(workloads, participations, strict=True))
    account = SampleAccount({work.size: work for work in workloads}, {}, statistics, delta, True, is_quick)

    def spent(level: list[Workload], z: float) -> float:
        trial = replace(account, multipliers={work.size: z for work in level})
        return trial.epsilon([(work.size, rounds[work]) for work in level], finished=True)

    left, multipliers, correction = once**-2 - statistics.cost(max(participations)), dict[int, float](), 1.0
    for level in _levels(workloads):
        guess, worst = max((approximate_multiplier(work.rate, work.steps * rounds[work], left), work)
                           for work in level)
        start = guess * correction
        tolerance = UNEVEN_TOLERANCE if multipliers and min(participations) < max(participations) else TOLERANCE
        if is_quick:   # one size usually decides, so the search over all only has to confirm it
            start = noise_for_target(partial(spent, [worst]), epsilon, start, tolerance)
        z = noise_for_target(partial(spent, level), epsilon, start, tolerance)
        multipliers |= {work.size: z for work in level}
        correction = z / guess
    return replace(account, multipliers=multipliers)


def approximate_multiplier(rate: float, steps: float, cost: float) -> float:
    """The noise multiplier by the central limit theorem of Gaussian DP. It is an estimate, and no bound."""
    return math.log1p(cost / (rate**2 * steps)) ** -0.5


def _levels(workloads: tuple[Workload, ...], ratio: float = SIMILAR) -> list[list[Workload]]:
    """Groups of similar size, from the smallest clients to the largest."""
    levels: list[list[Workload]] = []
    for work in sorted(workloads):
        if not levels or work.size > ratio * levels[-1][0].size:
            levels.append([])
        levels[-1].append(work)
    return levels if len(levels) <= LEVELS else _levels(workloads, ratio**1.25)
