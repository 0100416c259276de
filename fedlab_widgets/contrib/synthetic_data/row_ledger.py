"""The account of one release about rows of which one may be replaced.

>>> round(RowLedger(1.0, 1e-5).epsilon(30), 4)   # one Gaussian, however many rounds work on with what was released
4.3772
"""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(frozen=True)
class RowLedger:
    """Counts are released once, with Gaussian noise of deviation `noise_multiplier` times what one row can move."""

    noise_multiplier: float
    delta: float

    relation = "replace one row"
    method = "exact Gaussian formula, one release"

    def epsilon(self, rounds: int) -> float:
        """Epsilon after so many rounds: 0.0 before the first, inf unnoised."""
        return self.several(1, rounds)

    def several(self, runs: int, rounds: int) -> float:
        """The same of several runs on the same rows, each of which releases its own counts."""
        from dp_accounting import get_epsilon_gaussian

        if not rounds or not self.noise_multiplier:
            return math.inf if rounds else 0.0
        return float(get_epsilon_gaussian(self.noise_multiplier / math.sqrt(runs), self.delta))

    def so_far(self, rounds: int, total: int) -> float:
        """The same, after `rounds` of `total`."""
        return self.epsilon(rounds)
