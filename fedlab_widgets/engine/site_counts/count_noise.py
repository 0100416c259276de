"""Secret Gaussian noise on the counts that a site reports."""

from __future__ import annotations

import math

import torch
from torch import Tensor

from ...core.random import secret, seeds
from ...parts.fairness.simplex import onto_simplex
from .named_tensors import Tensors
from .totals import SPLITS

FITTING_STEPS = 30


def noised(counts: Tensor, deviation: float) -> Tensor:
    """Whole numbers, which may be negative."""
    noise = secret.normals(torch.zeros(()), counts.numel(), counts.double()).view(counts.shape)
    return (counts + deviation * noise).round().long()


def noisy_evaluation(totals: Tensors, multiplier: float, key: Tensor | None = None) -> Tensors:
    """An evaluation as one Gaussian mechanism. A loss has no bound, and is withheld.

    The noise is secret, unless a `key` is given.
    """
    # A sample or person adds at most 1 to the counts, and to the bins of each ranked class.
    sensitivity = math.sqrt(1 + totals["scores"].shape[1]) if "scores" in totals else 1.0
    found = {f"{split}loss": torch.tensor(math.nan, dtype=torch.float64) for split in SPLITS}
    names = [split + name for split in SPLITS for name in ("counts", "scores") if name in totals]
    for i, name in enumerate(names):
        counts, deviation = totals[name], multiplier * sensitivity
        found[name] = noised(counts, deviation) if key is None else _seeded(counts, deviation, seeds.fold(key, i))
    return found


def _seeded(counts: Tensor, deviation: float, key: Tensor) -> Tensor:
    return (counts + deviation * seeds.normals(key, counts.numel(), torch.float64).view(counts.shape)).round().long()


def nearest_counts(noisy: Tensor, total: int) -> Tensor:
    """The non-negative whole numbers with a known total that are closest to noisy counts.

    >>> nearest_counts(torch.tensor([9, -2, 5]), 10).tolist()
    [7, 0, 3]
    """
    nearest = onto_simplex(noisy.flatten().double(), total)
    ends = (nearest.cumsum(0) + 0.5).long()   # rounding the running sum keeps the total
    return ends.diff(prepend=ends.new_zeros(1)).view(noisy.shape)


def consistent_counts(noisy: Tensor, totals: Tensor) -> Tensor:
    """Counts [sites, ...] near noisy ones, with each site's known total, whose sum is as exact as the noisy sum.

    Cutting off the negative counts of each small site would even out the cells, and so hide gaps between groups.

    >>> consistent_counts(torch.tensor([[9, -5], [-1, 5]]), torch.tensor([4, 4])).tolist()
    [[4, 0], [4, 0]]
    """
    pooled = nearest_counts(noisy.sum(0), int(totals.sum())).flatten()
    fitted = noisy.flatten(1).double().clamp(min=0.1)
    for _ in range(FITTING_STEPS):   # iterative proportional fitting
        fitted *= pooled / fitted.sum(0).clamp(min=1e-12)
        fitted *= (totals / fitted.sum(1).clamp(min=1e-12))[:, None]
    counts = torch.zeros_like(fitted, dtype=torch.int64)
    for site, due in enumerate(fitted.cumsum(0)):   # each site makes up for the rounding of those before it
        counts[site] = nearest_counts(due - counts.sum(0), int(totals[site]))
    return counts.view(noisy.shape)
