"""The account of DP-SGD at the clients, whose sampling rates and numbers of steps differ: the largest epsilon."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

from .accountant import Everyone, Ledger, PoissonSampling, noise_multiplier_for

Workload = tuple[float, int]   # a client's sampling rate, and its steps in the whole run


def worst_epsilon(clients: Iterable[Workload], noise_multiplier: float, delta: float) -> float:
    """The largest epsilon of any client, with few calls of the accountant."""
    def worst(some: tuple[Workload, ...], known: float) -> float:
        bound = Ledger(_sampling(some[0][0]), noise_multiplier, delta).about(some[-1][1])
        if len(some) == 1 or bound <= known:
            return max(bound, known)
        return worst(some[len(some) // 2:], worst(some[:len(some) // 2], known))

    front = _front(clients)
    return worst(front, 0.0) if front else 0.0


def noise_for_worst(clients: Iterable[Workload], epsilon: float, delta: float) -> float:
    """The least noise multiplier, to about 1%, with which no client exceeds epsilon. Raises ValueError for none."""
    return _calibrated(_front(clients), epsilon, delta)


@lru_cache(maxsize=64)
def _calibrated(front: tuple[Workload, ...], epsilon: float, delta: float) -> float:
    rate, steps = front[0]
    noise = noise_multiplier_for(_sampling(rate), epsilon, delta, steps)
    while (spent := worst_epsilon(front, noise, delta)) > epsilon:
        noise *= min(max((spent / epsilon) ** 0.3, 1.003), 2)   # short steps: epsilon can fall faster than 1 / noise^2
    return noise


def _front(clients: Iterable[Workload]) -> tuple[Workload, ...]:
    """The clients that could be the worst, by falling rate and rising steps."""
    front: list[Workload] = []
    for rate, steps in sorted(set(clients), reverse=True):
        if steps > (front[-1][1] if front else 0):
            front.append((rate, steps))
    return tuple(front)


def _sampling(rate: float) -> Everyone | PoissonSampling:
    return Everyone() if rate == 1 else PoissonSampling(rate)
