"""Random numbers from the operating system's cryptographic generator, which no seed reproduces.

The functions take the arguments of their seeded counterparts, and use only the shape of the keys.
"""

from __future__ import annotations

import os

import torch
from torch import Tensor


def _words(*shape: int) -> Tensor:
    return torch.frombuffer(bytearray(os.urandom(8 * torch.Size(shape).numel())), dtype=torch.int64).view(shape)


def bits(keys: Tensor, n: int) -> Tensor:
    """Integers [..., n] below 2**32."""
    return _words(*keys.shape, n) & (2**32 - 1)


def seed() -> int:
    """A seed for what a model draws itself. If dropout masks were known, one sample would shift those of the others."""
    return int(bits(torch.zeros(()), 1))


def normals(keys: Tensor, n: int, like: Tensor) -> Tensor:
    """Standard normal numbers [..., n].

    Each is a scaled sum of four, because a single floating-point draw can be recognised among its possible values
    (Holohan and Braghin, 2021).
    """
    uniform = ((_words(4, *keys.shape, n) & (2**52 - 1)).double() + 0.5) / 2**52
    return (torch.special.ndtri(uniform).sum(0) / 2).to(like)
