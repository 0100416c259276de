"""A site's own account of its privacy loss, over all runs and including updates that the server never used."""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path
from typing import Literal, NamedTuple

from ..core.accounting.budget import epsilon_of_cost, single_release
from ..core.files import write_whole


class Spending(NamedTuple):
    """Gaussian mechanisms on some samples, such as steps of DP-SGD. Other training counts as a step without noise."""

    rate: float
    noise_multiplier: float
    steps: int
    samples: Literal["training", "held out", "all"] = "training"


class SiteLedger:
    """A sample is either trained on or held out, so the site's epsilon is the larger of two totals."""

    def __init__(self, file: Path, delta: float) -> None:
        self.file, self.delta = file, delta

    def epsilon(self, *planned: Spending, delta: float | None = None) -> float:
        """The loss so far, or after the `planned` steps too."""
        return self.alone(*self.entries(), *planned, delta=delta)

    def alone(self, *entries: Spending, delta: float | None = None) -> float:
        """The loss of these steps without the earlier ones."""
        return max(_composed(_merged(entry for entry in entries if entry.samples != other), delta or self.delta)
                   for other in ("training", "held out"))

    def remaining(self, budget: float) -> float:
        """About the largest epsilon of a further run that a budget allows, rounded down."""
        if not (spent := self.epsilon()):
            return budget
        cost = single_release(budget, self.delta)**-2 - single_release(spent, self.delta)**-2
        return math.floor(98 * epsilon_of_cost(max(cost, 0.0), self.delta)) / 100

    def charge(self, *entries: Spending) -> None:
        self.write([*self.entries(), *entries])

    def entries(self, split_anew: bool = False) -> list[Spending]:
        """What is stored. Once the samples are `split_anew`, any of them may have been in any of it."""
        stored = [Spending(**entry) for entry in json.loads(self.file.read_bytes())]
        return [entry._replace(samples="all") for entry in stored] if split_anew else stored

    def write(self, entries: Iterable[Spending]) -> None:
        rows = [{name: value for name, value in entry._asdict().items() if value != "training"}
                for entry in _merged(entries)]
        write_whole(self.file, [json.dumps(rows).encode()])


def _merged(entries: Iterable[Spending]) -> tuple[Spending, ...]:
    total = Counter[Spending]()
    for entry in entries:
        total[entry._replace(steps=0)] += entry.steps
    return tuple(kind._replace(steps=steps) for kind, steps in total.items() if steps)


@lru_cache(maxsize=32)
def _composed(entries: tuple[Spending, ...], delta: float) -> float:
    if not all(entry.noise_multiplier > 0.01 for entry in entries):
        return math.inf
    if not entries:
        return 0.0
    import dp_accounting as dp  # slow to import

    events = [dp.SelfComposedDpEvent(dp.PoissonSampledDpEvent(rate, dp.GaussianDpEvent(noise)), steps)
              for rate, noise, steps, _ in entries if rate < 1]
    # Without sampling, Gaussian mechanisms compose exactly to one.
    if cost := sum(steps / noise**2 for rate, noise, steps, _ in entries if rate == 1):
        if not events:
            return epsilon_of_cost(cost, delta)
        events.append(dp.GaussianDpEvent(cost**-0.5))
    event = dp.ComposedDpEvent(events)
    # Both are upper bounds. The first sizes the grid of the second, which is tighter.
    rough = float(dp.rdp.RdpAccountant([2, 3, 4, 6, 8, 16, 32, 64, 256]).compose(event).get_epsilon(delta))
    if not 0 < rough < 200:
        return rough
    bins = min(max(100 * math.sqrt(sum(entry.steps for entry in entries)), 10_000), 200_000)   # each step rounds up
    exact = dp.pld.PLDAccountant(value_discretization_interval=rough / bins).compose(event)
    return min(rough, float(exact.get_epsilon(delta)))
