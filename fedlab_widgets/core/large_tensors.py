"""Operations on vectors as long as a language model, where allocating a temporary costs more than the arithmetic."""

from __future__ import annotations

import math

import numpy as np
import torch
from torch import Tensor

from .float64 import double

LARGE = 1 << 23   # elements from which a tensor is treated as large
PIECE = 1 << 16   # elements converted at a time; they stay in the cache


def empty(shape: tuple[int, ...], dtype: torch.dtype, device: torch.device) -> Tensor:
    """Like `torch.empty`. Large CPU tensors come from NumPy, whose huge pages make the first write faster."""
    count = math.prod(shape)
    if count < LARGE or device.type != "cpu":
        return torch.empty(shape, dtype=dtype, device=device)
    raw = np.empty(count * dtype.itemsize + 64, np.uint8)
    skip = -raw.ctypes.data % 64   # BLAS rounds differently at other alignments than torch's
    return torch.from_numpy(raw[skip:skip - 64]).view(dtype).view(shape)


def output_for(values: Tensor) -> Tensor | None:
    """The `out` argument for an elementwise operation on `values`: memory from `empty` if they are large, else None."""
    large = values.numel() >= LARGE and values.is_floating_point() and not values.requires_grad
    return empty(values.shape, values.dtype, values.device) if large else None


def add(a: Tensor, b: Tensor, alpha: float = 1) -> Tensor:
    """`torch.add`, with the memory of a large result from `empty`."""
    alike = (a.shape, a.dtype) == (b.shape, b.dtype) and not b.requires_grad
    return torch.add(a, b, alpha=alpha, out=output_for(a) if alike else None)


def all_finite(values: Tensor) -> bool:
    """Whether no value is NaN or infinite, without a temporary of their size."""
    return not values.numel() or all(bool(extreme.isfinite()) for extreme in torch.aminmax(values))


def norm(values: Tensor) -> float:
    """The Euclidean norm of a vector, computed in float64."""
    if values.numel() < LARGE or not values.is_cpu:
        return float(double(values).norm())
    return math.hypot(*(float(piece.double().norm()) for piece in values.split(PIECE)))
