"""The account of correlated noise: one Gaussian event for a whole run of known length and known participation."""

from __future__ import annotations

import math
from dataclasses import dataclass, replace

from ...core.accounting.accountant import _require, _require_whole, check_noise_and_delta
from .prefix_sum_noise import MECHANISMS, sensitivities


@dataclass(frozen=True)
class RunLedger:
    """All releases of a run together cost as much as one Gaussian of `noise_multiplier`: a pure function of its fields.

    Each client comes at most once in any `separation` rounds, of `rounds` in all. The draws have deviation
    `noise_multiplier * sensitivity` in clips. Raises ValueError for fields out of range.

    >>> round(RunLedger("sqrt", 100, 10, 1.0, 1e-5).epsilon(100), 4)   # as one release with z = 1
    4.3772
    """

    mechanism: str
    rounds: int
    separation: int
    noise_multiplier: float
    delta: float

    relation = "add or remove one client"

    def __post_init__(self):
        _require(self.mechanism in MECHANISMS, "mechanism", self.mechanism, f"one of {', '.join(MECHANISMS)}",
                 "choose one")
        _require_whole("rounds", self.rounds, 1, "correlated noise is constructed for a fixed number of rounds")
        _require_whole("separation", self.separation, 1, "1 means that a client participates in every round")
        check_noise_and_delta(self.noise_multiplier, self.delta)

    @property
    def times(self) -> int:
        """How often one client comes in the whole run, at most."""
        return -(-self.rounds // self.separation)

    @property
    def sensitivity(self) -> float:
        """What one client moves in the whole run, in clips of the aggregate's sum."""
        return float(sensitivities(self.mechanism, self.rounds, self.separation)[-1])

    @property
    def method(self) -> str:
        often = "once" if self.times == 1 else f"{self.times} times, once in {self.separation} rounds"
        return f"exact Gaussian formula for the whole run, each client at most {often}, no sampling"

    def epsilon(self, rounds: int) -> float:
        """Epsilon of the first `rounds` releases, which are those of a shorter run with this noise: it never falls,
        is 0.0 before the first and `noise_multiplier`'s own after the last; inf unnoised.

        Raises ValueError for more rounds than the noise was made for.
        """
        _require_whole("rounds", rounds, 0, "plan for more rounds before the run: the noise is constructed for this "
                                            "many",
                       self.rounds)
        if rounds == 0 or self.noise_multiplier == 0:
            return math.inf if rounds else 0.0
        from dp_accounting import get_epsilon_gaussian

        moved = sensitivities(self.mechanism, self.rounds, self.separation)
        return float(get_epsilon_gaussian(self.noise_multiplier * moved[-1] / moved[rounds - 1], self.delta))

    def several(self, runs: int, rounds: int) -> float:
        """The same of several runs, each with noise of its own: as of one with less noise."""
        return replace(self, noise_multiplier=self.noise_multiplier / math.sqrt(runs)).epsilon(rounds)

    def so_far(self, rounds: int, total: int) -> float:
        """The same, after `rounds` of `total`, which cannot be another number than was planned for."""
        return self.epsilon(rounds)

    about = epsilon
