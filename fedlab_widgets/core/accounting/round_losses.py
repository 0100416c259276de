"""The epsilon of one client under DP-SGD, quick enough to ask for many clients after every round.

`Ledger` composes all steps anew for each question. Here the privacy loss distribution of one round is kept, and rounds
are composed from kept partial results. Its bins are also twice as wide. Both can only raise epsilon.
"""

from __future__ import annotations

import math
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np

from .accountant import HOPELESS, Ledger, PoissonSampling, _bins, _one_round
from .budget import epsilon_of_cost
from .sampled_gaussian import step_loss

TAIL = 1e-13   # the probability that a composition may count as an infinite loss


class RoundLoss(NamedTuple):
    """One round: `steps` sampled Gaussian mechanisms, and statistics whose 1 / z^2 sum to `cost`."""

    rate: float
    steps: int
    multiplier: float
    cost: float
    by_doubling: bool = False   # whether steps are composed like rounds, which is quicker but has a tail for each


@lru_cache(maxsize=2**16)
def epsilon_after(round: RoundLoss, rounds: int, other_cost: float, delta: float) -> float:
    """An upper bound on epsilon after so many rounds, and further statistics with `other_cost`."""
    if not rounds:
        return epsilon_of_cost(other_cost, delta)
    ledger = Ledger(PoissonSampling(round.rate), round.multiplier, delta, other_cost + rounds * round.cost)
    if round.rate == 1 or delta < 1000 * TAIL * rounds:   # there is a formula, or the tails would matter
        return ledger.about(round.steps * rounds)
    if delta < 1000 * TAIL * rounds * round.steps:
        round = round._replace(by_doubling=False)
    width = _bins(ledger, round.rate / round.multiplier / 5, 25_000)
    with np.errstate(over="ignore"):
        epsilon = float(_with_gaussian(_composed(round, rounds, width), other_cost, width).get_epsilon_for_delta(delta))
    return epsilon if epsilon < HOPELESS else math.inf


@lru_cache(maxsize=512)   # typically 100 kB each
def _composed(round: RoundLoss, rounds: int, width: float) -> Any:
    if rounds == 1 and round.by_doubling:
        step = step_loss(round.rate, round.multiplier, width)
        return _with_gaussian(_repeated(step, round.steps), round.cost, width)
    if rounds == 1:
        steps = _one_round(PoissonSampling(round.rate), round.multiplier, width).self_compose(round.steps, TAIL)
        return _with_gaussian(steps, round.cost, width)
    part = min(rounds & -rounds, rounds // 2)   # a power of two, so that neighbouring rounds share their parts
    return _composed(round, rounds - part, width).compose(_composed(round, part, width), TAIL)


def _repeated(loss: Any, times: int) -> Any:
    if times == 1:
        return loss
    half = _repeated(loss, times // 2)
    twice = half.compose(half, TAIL)
    return twice.compose(loss, TAIL) if times % 2 else twice


def _with_gaussian(loss: Any, cost: float, width: float) -> Any:
    return loss.compose(_one_round(PoissonSampling(1.0), cost**-0.5, width), TAIL) if cost else loss
