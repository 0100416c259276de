"""Cryptographically secure random numbers, which no seed reproduces.

Every draw is the key stream of AES-256 in counter mode, under a new key from the operating system. That is many times
faster than reading all bytes from the system, and leaves no state that threads or forked processes could share.

The functions take the arguments of their seeded counterparts, and use only the shape of the keys.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from os import urandom

import numpy as np
import torch
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from torch import Tensor

from . import rng

_TERMS = 4  # independent normal numbers in each one that is returned
_PAIRS = 2**13  # of normal numbers that are computed at once, so that their terms stay in the cache
_ZEROS = memoryview(bytes(2**16))
_AES_BLOCK = 16  # bytes
_TWISTER_WORDS = slice(3, 3 + 624)  # among the 64-bit words of torch's CPU generator's state


def _random_bytes(count: int) -> np.ndarray:
    # A key is used once, so its counter can start at zero.
    cipher = Cipher(algorithms.AES(urandom(32)), modes.CTR(bytes(_AES_BLOCK))).encryptor()
    stream = np.empty(count + _AES_BLOCK, np.uint8)  # `update_into` needs room for one more block
    for start in range(0, count, len(_ZEROS)):
        cipher.update_into(_ZEROS[: count - start], stream[start:].data)
    return stream[:count]


def bits(keys: Tensor, n: int) -> Tensor:
    """Integers [..., n] below 2**32."""
    words = _random_bytes(4 * keys.numel() * n).view(np.uint32)
    return torch.from_numpy(words.astype(np.int64)).view(*keys.shape, n)


def keys(like: Tensor) -> Tensor:
    """Keys of the same shape and device, for noise that is drawn more than once, or by the user's code."""
    words = _random_bytes(8 * like.numel()).view(np.int64)
    return torch.from_numpy(words).view(like.shape).to(like.device)


def seed() -> int:
    """A seed below 2**63."""
    return int(keys(torch.zeros(()))) % 2**63


@contextmanager
def generators(device: torch.device) -> Iterator[None]:
    """Let the user's code draw secret numbers from torch and NumPy. Of a seed, both would use only 32 bits."""
    with rng.seeded(seed(), device):
        state = torch.get_rng_state()
        words = state.view(torch.int64)[_TWISTER_WORDS]
        words.copy_(bits(torch.zeros(()), len(words)))
        torch.set_rng_state(state)
        np.random.seed(bits(torch.zeros(()), len(words)).numpy())
        yield


def uniforms(keys: Tensor, n: int) -> Tensor:
    """Numbers [..., n] in (0, 1), in float64."""
    return _uniforms(keys.numel() * n).view(*keys.shape, n).to(keys.device)


def normals(keys: Tensor, n: int, like: Tensor) -> Tensor:
    """Standard normal numbers [..., n].

    Each is a scaled sum of four in float64, because a single floating-point draw can be recognised among its possible
    values (Holohan and Braghin, 2021).
    """
    noise = torch.empty(keys.numel() * n, dtype=like.dtype, device="cpu")
    for piece in noise.split(2 * _PAIRS):
        pairs = _normal_pairs(math.ceil(len(piece) / 2))
        piece.copy_(pairs[: len(piece)])
    return noise.view(*keys.shape, n).to(like.device)


def _normal_pairs(count: int) -> Tensor:
    """Normal numbers [2 * count] by the Box-Muller transform. No two terms of a sum share a radius or an angle."""
    radius, angle = _uniforms(2 * _TERMS * count).view(2, _TERMS, count)
    radius.log_().mul_(-2 / _TERMS).sqrt_()
    angle.mul_(2 * math.pi)
    cosines = angle.cos().mul_(radius)
    sines = angle.sin_().mul_(radius)
    return torch.cat([cosines.sum(0), sines.sum(0)])


def _uniforms(count: int) -> Tensor:
    """The midpoints of 2**52 equal intervals of (0, 1), in float64."""
    words = _random_bytes(8 * count).view(np.int64)
    words &= 2**52 - 1
    words |= 1023 << 52  # the exponent of numbers in [1, 2)
    return torch.from_numpy(words.view(np.float64)).sub_(1 - 2.0**-53)
