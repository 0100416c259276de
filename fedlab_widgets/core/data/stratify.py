"""Random splits that keep the proportions of the classes."""

from __future__ import annotations

import torch
from torch import Tensor

from ..random import seeds


def stratified(owner: Tensor, classes: Tensor, taken: Tensor, key: Tensor) -> Tensor:
    """Choose `taken[k]` of the samples of each owner k, in proportion to its classes.

    A class's quota is rounded up or down at random, so all samples of an owner are equally likely to be chosen, even
    the only one of its class. For the rarest class, the rounding errors of the owners cancel.

    Args:
        owner: The owner of each sample [n], from 0. The samples must be in random order.
        classes: The class of each sample [n]. The result does not depend on how they are numbered.
        taken: The number of samples to choose from each owner [K].
        key: Scalar key for the rounding.

    Returns:
        The mask [n] of the chosen samples.
    """
    n, positions = len(owner), torch.arange(len(owner))
    _, classes, frequency = classes.unique(return_inverse=True, return_counts=True)
    first = torch.full_like(frequency, n).scatter_reduce(0, classes, positions, "amin")
    rarity = (frequency * n + first).argsort().argsort()[classes]
    counts = owner.bincount(minlength=len(taken))
    rarest = owner[rarity == 0].bincount(minlength=len(taken)).double() * taken / counts.clamp(min=1)
    offset = ((seeds.uniforms(key, 1, torch.float64) + (rarest.cumsum(0) - rarest)) % 1 * counts).long()

    cells, order = (owner * len(frequency) + rarity).sort(stable=True)
    cells, sizes = cells.unique_consecutive(return_counts=True)
    whose, ends = cells // len(frequency), sizes.cumsum(0)
    within = ends - (counts.cumsum(0) - counts)[whose]
    before, after = ((each * taken[whose] + offset[whose]) // counts[whose] for each in (within - sizes, within))
    chosen = torch.empty(n, dtype=torch.bool)
    chosen[order] = positions >= (ends - (after - before)).repeat_interleave(sizes)
    return chosen
