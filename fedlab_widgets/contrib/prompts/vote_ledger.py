"""The account of votes among clients who come by chance.

A vote is (e, d)-private. No such mechanism tells more than randomised response that gives the truth away with chance d
(Kairouz et al., 2015), also after sampling (Zhu et al., 2022); dp-accounting composes that.

>>> round(VoteLedger(1.0, 1 / 1.8, 0.0, 1e-9).epsilon(2), 2)   # everybody comes: twice 1.8
3.6
"""

from __future__ import annotations

import math
from bisect import bisect_right
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

import numpy as np

from ...core.accounting.accountant import HOPELESS

BINS = 249.999   # within the largest loss of one vote, which so ends just inside one; others are rounded up


@dataclass(frozen=True)
class VoteLedger:
    """Clients come with chance `q`; a vote is (1 / noise_multiplier, vote_delta)-private; no more than `votes` are
    counted."""

    q: float
    noise_multiplier: float
    vote_delta: float
    delta: float
    votes: int = 2**31

    relation = "add or remove one client"

    @property
    def method(self) -> str:
        return "PLD of randomised response, " + (f"Poisson sampling, q = {self.q:g}" if self.q < 1 else "no sampling")

    def within(self, budget: float, rounds: int) -> VoteLedger:
        """The same with as many votes, of `rounds`, as the budget pays for."""
        enough = self.epsilon(rounds) <= budget
        return replace(self, votes=rounds if enough else bisect_right(range(1, rounds), budget, key=self.epsilon))

    def epsilon(self, rounds: int) -> float:
        """An upper bound after so many rounds; a vote without a winner costs the same."""
        return self.several(1, rounds)

    def several(self, runs: int, rounds: int) -> float:
        """The same of several runs on the same clients."""
        votes = runs * min(rounds, self.votes)
        return _spent(self.q, 1 / self.noise_multiplier, self.vote_delta, self.delta, votes) if votes else 0.0

    def so_far(self, rounds: int, total: int) -> float:
        """The same, after `rounds` of `total`."""
        return self.epsilon(rounds)


@lru_cache(maxsize=4096)
def _spent(q: float, once: float, vote_delta: float, delta: float, votes: int) -> float:
    with np.errstate(over="ignore"):
        found = max(float(way.self_compose(votes).get_epsilon_for_delta(delta)) for way in _one(q, once, vote_delta))
    return found if found < HOPELESS else math.inf


@lru_cache(maxsize=8)
def _one(q: float, once: float, vote_delta: float) -> list[Any]:
    """The privacy loss of one vote where a client is taken away, and where one is added."""
    from dp_accounting.pld.privacy_loss_distribution import from_two_probability_mass_functions

    lie = (1 - vote_delta) / (1 + math.exp(once))
    absent = np.array([0, lie, lie * math.exp(once), vote_delta])
    pair = [{i: math.log(p) for i, p in enumerate(chances) if p > 0}
            for chances in (absent, (1 - q) * absent + q * absent[::-1])]
    width = math.log1p(q * math.expm1(once)) / BINS
    return [from_two_probability_mass_functions(lower, upper, value_discretization_interval=width)
            for lower, upper in (pair, pair[::-1])]
