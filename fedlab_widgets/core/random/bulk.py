"""Random numbers for every weight in every step, such as DP-SGD's noise: many times as fast as `seeds`.

All 64 bits of a key seed NumPy's SFC64, whose raw output is the same in every version of NumPy. PyTorch's CPU generator
would use only 32 of them, so two steps of a long run could get the same noise.
"""

from __future__ import annotations

import math
from collections.abc import Callable

import numpy as np
import torch
from torch import Tensor

from .. import large_tensors
from ..data.device_copies import upload

PAIRS = 2**15  # of numbers that are computed at once, so that they stay in the cache
WARM_UP = 12  # outputs that SFC64's seeding discards


def normals(keys: Tensor, n: int, dtype: torch.dtype = torch.float32, device: torch.device | None = None) -> Tensor:
    """Standard normal numbers [..., n] for the keys [...]. Up to rounding, they depend on the key and on n alone."""
    return _draw(keys, n, dtype, device or keys.device, _box_muller)


def uniforms(keys: Tensor, n: int) -> Tensor:
    """Numbers [..., n] in [0, 1), in float32 and on the device of the keys."""
    return _draw(keys, n, torch.float32, keys.device, _unit_interval)


def _draw(keys: Tensor, n: int, dtype: torch.dtype, device: torch.device, fill: Callable[..., None]) -> Tensor:
    pairs, seeds = math.ceil(n / 2), keys.flatten().tolist()
    real = torch.float64 if dtype == torch.float64 else torch.float32
    out = large_tensors.empty((len(seeds), 2 * pairs), real, torch.device("cpu"))
    generator, values = np.random.SFC64(0), out.numpy()
    rows = max(1, PAIRS // max(pairs, 1))  # so a key whose numbers take several pieces has the generator to itself
    for top in range(0, len(seeds), rows):
        for left in range(0, pairs, PAIRS):
            count, some = min(PAIRS, pairs - left), seeds[top : top + rows]
            words = [generator.random_raw(count) if left else _first(generator, seed, count) for seed in some]
            fill(np.array(words).view(np.int32), values[top : top + rows, 2 * left : 2 * (left + count)])
    return upload(out[:, :n].reshape(*keys.shape, n).to(dtype), device)


def _first(generator: np.random.SFC64, seed: int, count: int) -> np.ndarray:
    """Restart the generator, which is much faster than making one, and draw."""
    words = np.array([seed % 2**64] * 3 + [1], np.uint64)
    generator.state = {"bit_generator": "SFC64", "state": {"state": words}, "has_uint32": 0, "uinteger": 0}
    return generator.random_raw(WARM_UP + count)[WARM_UP:]


def _unit_interval(integers: np.ndarray, out: np.ndarray) -> None:
    out[:] = integers & (2**24 - 1)
    out *= 2.0**-24


def _box_muller(integers: np.ndarray, out: np.ndarray) -> None:
    """Fill `out` [K, 2 m] from as many signed 32-bit integers. In float32, NumPy is up to 3 times as fast as torch."""
    m = out.shape[1] // 2
    radius, angle = integers[:, :m].astype(out.dtype), integers[:, m:].astype(out.dtype)
    radius += 0.5  # keeps 0 away from the logarithm
    np.abs(radius, out=radius)
    radius *= 2.0**-31
    np.log(radius, out=radius)
    radius *= -2
    np.sqrt(radius, out=radius)
    angle *= math.pi * 2.0**-31
    np.multiply(np.cos(angle), radius, out=out[:, :m])
    np.multiply(np.sin(angle, out=angle), radius, out=out[:, m:])
