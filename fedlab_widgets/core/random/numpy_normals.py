"""The numbers of `seeds.normals` on a CPU without the C kernels, where they are much of a DP-SGD step.

NumPy is fast only on contiguous arrays of one type that stay in the cache, so all work is in place on a few of them.
"""

from __future__ import annotations

import math
import sys

import numpy as np
import torch
from torch import Tensor

MULTIPLIERS = (0xD2511F53, 0xCD9E8D57)
WEYL = (0x9E3779B9, 0xBB67AE85)  # what a round of Philox adds to the key
TILE = 2**14  # blocks that are computed at once
_LOW = np.uint64(0xFFFFFFFF)
_HALF = np.uint64(32)
_FACTORS = np.array(MULTIPLIERS, np.uint64)[:, None, None]
_INCREMENTS = np.outer(np.arange(10, dtype=np.uint64), np.array(WEYL, np.uint64))[:, :, None, None]


def supports(keys: Tensor, n: int, dtype: torch.dtype) -> bool:
    """Whether `numpy_normals` takes these arguments."""
    has_types = keys.is_cpu and keys.dtype == torch.int64 and dtype in (torch.float32, torch.float64)
    return has_types and 0 < n <= 2**33 and sys.byteorder == "little"


def numpy_normals(keys: Tensor, n: int, dtype: torch.dtype) -> Tensor:
    """Standard normal numbers [..., n] for the keys [...]."""
    unsigned = keys.numpy().reshape(-1, 1).view(np.uint64)
    round_keys = np.stack([unsigned, unsigned >> _HALF]) + _INCREMENTS
    out = torch.empty(len(unsigned), n, dtype=dtype, device="cpu")
    values = out.numpy()
    # PyTorch aligns memory to cache lines, and eight blocks fill one.
    space = torch.empty(4 * TILE, dtype=torch.int64, device="cpu").numpy().view(np.uint64)
    blocks = 8 * math.ceil(n / 16)
    rows = max(1, TILE // blocks)
    # With its usual buffer, NumPy copies a key once for every block, which takes three times as long as using it.
    buffer_size = np.setbufsize(256)
    try:
        for left in range(0, blocks, TILE):
            counters = np.arange(left, min(left + TILE, blocks), dtype=np.uint64)
            for top in range(0, len(unsigned), rows):
                integers = _philox(counters, round_keys[:, :, top : top + rows], space)
                _box_muller(integers, values[top : top + rows, 2 * left : 2 * (left + TILE)])
    finally:
        np.setbufsize(buffer_size)
    return out.view(*keys.shape, n)


def _philox(counters: np.ndarray, round_keys: np.ndarray, space: np.ndarray) -> np.ndarray:
    """Two 53-bit integers [2, K, B] from each block, for the counters [B] and the keys [10, 2, K, 1] of all rounds.

    `even` holds a block's words 0 and 2, and `odd` its words 1 and 3, each in the low half of 64 bits.
    """
    shape = 2, 2, round_keys.shape[2], len(counters)
    words = space[: math.prod(shape)].reshape(shape)
    # Three words of the counter are zero, so all keys share the products of the first round.
    first = counters * _FACTORS[0, 0]
    even, odd = words
    odd[0] = 0
    odd[1] = first
    even[0] = round_keys[0, 0]
    np.bitwise_xor(first >> _HALF, round_keys[0, 1], out=even[1])
    even_halves, odd_halves = words.reshape(2, 2, -1).view(np.uint32)
    for key in round_keys[1:]:
        even &= _LOW
        even *= _FACTORS
        # Reading the products four bytes later puts their high halves in the low ones, without a shift.
        low_halves = odd_halves[:, :-1]
        low_halves ^= even_halves[::-1, 1:]
        odd ^= key
        even, odd = odd, even[::-1]
        even_halves, odd_halves = odd_halves, even_halves[::-1]
    even <<= _HALF
    odd &= _LOW
    even |= odd
    even >>= np.uint64(11)
    return even.view(np.int64)


def _box_muller(integers: np.ndarray, out: np.ndarray) -> None:
    """Fill out [K, at most 2 B] from the 53-bit integers [2, K, B]."""
    radius, angle = integers.astype(np.float64)
    radius += 0.5  # keeps 0 away from the logarithm
    radius *= 2.0**-53
    angle *= 2 * math.pi * 2.0**-53
    # Unlike NumPy's, these functions of PyTorch are vectorised in float64.
    torch.from_numpy(radius).log_().mul_(-2).sqrt_()
    cosine = torch.from_numpy(angle).cos().numpy()
    sine = torch.from_numpy(angle).sin_().numpy()
    cosine *= radius
    sine *= radius
    out[:, 0::2] = cosine[:, : (out.shape[1] + 1) // 2]
    out[:, 1::2] = sine[:, : out.shape[1] // 2]
