"""Secret Gaussian noise on the counts that a site reports."""

from __future__ import annotations

import math

import torch
from torch import Tensor

from ..core.random import secret
from ..parts.fairness.simplex import onto_simplex
from .messages import Tensors
from .totals import SPLITS


def noised(counts: Tensor, deviation: float) -> Tensor:
    """Whole numbers, which may be negative."""
    noise = secret.normals(torch.zeros(()), counts.numel(), counts.double()).view(counts.shape)
    return counts + (deviation * noise).round().long()


def noisy_evaluation(totals: Tensors, multiplier: float) -> Tensors:
    """An evaluation as one Gaussian mechanism. A loss has no bound, and is withheld."""
    # A sample adds 1 to one count, and to one bin for each ranked class.
    sensitivity = math.sqrt(1 + totals["scores"].shape[1]) if "scores" in totals else 1.0
    found = {f"{split}loss": torch.tensor(math.nan, dtype=torch.float64) for split in SPLITS}
    return found | {split + name: noised(totals[split + name], multiplier * sensitivity)
                    for split in SPLITS for name in ("counts", "scores") if name in totals}


def nearest_counts(noisy: Tensor, total: int) -> Tensor:
    """The non-negative whole numbers with a known total that are closest to noisy counts.

    >>> nearest_counts(torch.tensor([9, -2, 5]), 10).tolist()
    [7, 0, 3]
    """
    nearest = onto_simplex(noisy.flatten().double(), total)
    ends = (nearest.cumsum(0) + 0.5).long()   # rounding the running sum keeps the total
    return ends.diff(prepend=ends.new_zeros(1)).view(noisy.shape)
