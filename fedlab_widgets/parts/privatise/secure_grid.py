"""How clipped updates reach the integer grid of secure aggregation without exceeding the sensitivity."""

from __future__ import annotations

from torch import Tensor

from ...core.float64 import double
from .base import Privatise
from .discrete_gaussian import DistributedDP
from .quantisation import conditionally_rounded, rotated


def to_grid(mechanism: Privatise | None, updates: Tensor, step: float, shared_key: Tensor, keys: Tensor) -> Tensor:
    """Prepare the transmitted coordinates [C, D] for a codec that rounds to the nearest multiple of `step`.

    `shared_key` is known to all clients and the server; `keys` [C] are the clients' own.
    """
    if mechanism is None or not mechanism.central:
        return updates
    if not isinstance(mechanism, DistributedDP):
        return (updates / step).trunc() * step   # rounding to the nearest step could lengthen a clipped update
    prepared = rotated(updates, shared_key) if mechanism.rotate else updates
    if mechanism.rounding == "stochastic":
        prepared = conditionally_rounded(double(prepared) / step, mechanism.clip / step, keys) * step
    return prepared.to(updates)


def from_grid(mechanism: Privatise | None, total: Tensor, shared_key: Tensor) -> Tensor:
    """Undo the rotation of `to_grid` on the opened sum [1, D]."""
    if isinstance(mechanism, DistributedDP) and mechanism.rotate:
        return rotated(total, shared_key, inverse=True).to(total)
    return total
