"""The account of noise that is only known to be concentrated: zero-concentrated differential privacy.

>>> round(ZCDPLedger(1.0, 1e-5).epsilon(1), 3)   # the exact Gaussian would say 4.3772
4.728
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import Any

from .accountant import HOPELESS, LEAST_NOISE, _require, _require_whole, check_noise_and_delta


@dataclass(frozen=True)
class ZCDPLedger:
    """The account of `rounds` sums, each with noise of deviation noise_multiplier * clip: rho = 1 / (2 z^2) a round.

    No amplification by sampling is claimed. Neighbours, as `relation` names them, move the sum by `clips` clips, which
    multiplies rho by its square.
    """

    noise_multiplier: float
    delta: float
    relation: str = "add or remove one client"
    clips: float = 1.0
    other_cost: float = 0.0   # as in `Ledger`

    method = "zCDP by RDP, no sampling"

    def __post_init__(self) -> None:
        check_noise_and_delta(self.noise_multiplier, self.delta)

    def epsilon(self, rounds: int) -> float:
        """Epsilon after `rounds` sums: an upper bound, 0.0 before the first, inf unnoised."""
        _require_whole("rounds", rounds, 0, "count server rounds, not local steps")
        if rounds == 0 or self.noise_multiplier == 0:
            return math.inf if rounds else 0.0
        return _spent(self.noise_multiplier / self.clips, self.delta, int(rounds), self.other_cost * self.clips**2)

    def several(self, runs: int, rounds: int) -> float:
        """The same of several runs of so many rounds."""
        return self.epsilon(runs * rounds)

    def so_far(self, rounds: int, total: int) -> float:
        """The same, after `rounds` of `total`."""
        return self.epsilon(rounds)


def least_noise(ledger: Callable[[float], Any], epsilon: float, rounds: int) -> float:
    """The least noise multiplier whose ledger spends at most epsilon in `rounds` rounds, to 0.1 %; else ValueError."""
    _require(0 < epsilon < HOPELESS, "epsilon", epsilon, f"above 0 and below {HOPELESS:g}", "8 is weak privacy")
    low = high = LEAST_NOISE
    while ledger(high).epsilon(rounds) > epsilon:
        low, high = high, 2 * high
        _require(high < 1e9, "epsilon", epsilon, "achievable with finite noise", "use a larger epsilon")
    while high / low > 1.001:
        middle = math.sqrt(low * high)
        low, high = (low, middle) if ledger(middle).epsilon(rounds) <= epsilon else (middle, high)
    return high


@cache
def _spent(noise_multiplier: float, delta: float, rounds: int, other_cost: float) -> float:
    from dp_accounting import ZCDpEvent
    from dp_accounting.rdp import RdpAccountant

    orders = [1 + 1.02**n for n in range(-250, 600)]   # the library's own are too far apart for strong privacy
    accountant = RdpAccountant(orders).compose(ZCDpEvent(0.5 / noise_multiplier**2), rounds)
    return float(accountant.compose(ZCDpEvent(other_cost / 2)).get_epsilon(delta))
