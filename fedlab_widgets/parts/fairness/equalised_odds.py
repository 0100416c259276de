"""Randomised thresholds that give all groups the same true and false positive rates (Hardt et al., 2016).

A single threshold reaches only the points on a group's ROC curve. A random choice between two reaches those on their
chord, and so any point below the curve.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from ...disparity.group_gaps import FEW

# The false positive rates that are tried. They are densest near 0, where a rare outcome has its best one.
CANDIDATES = np.linspace(0, 1, 201) ** 2
RANDOM_COST = 0.02  # of deciding on everybody at random, as a distance from the target: of equal chords, the shortest
UNCHANGED = 0.5, 0.5, 0.0
MOST_EDGES = 161  # thresholds per group; the search tries all their pairs


class Curve(NamedTuple):
    """One group's `rates` [thresholds, label] of favourable predictions, from 1 down to 0, and its `sizes` [label]."""

    rates: np.ndarray
    sizes: np.ndarray

    @classmethod
    def of(cls, counts: np.ndarray) -> Curve:
        """From histograms [label, bins], which may be noisy."""
        above = np.pad(counts[:, ::-1].cumsum(1)[:, ::-1], ((0, 0), (0, 1)))
        edges = np.arange(above.shape[1])
        kept = np.linspace(0, edges[-1], MOST_EDGES)
        above = np.stack([np.interp(kept, edges, row) for row in above], 1)
        sizes = above[0].clip(min=0)
        rates = np.divide(above, sizes, out=np.zeros_like(above), where=sizes > 0).clip(0, 1)
        from_left = np.minimum.accumulate(rates)
        from_right = np.maximum.accumulate(rates[::-1])[::-1]
        return cls((from_left + from_right) / 2, sizes)

    @property
    def unchanged(self) -> np.ndarray:
        """The rates at the threshold 1/2."""
        return self.rates[len(self.rates) // 2]

    def highest_recall(self) -> np.ndarray:
        """The concave hull of the ROC curve at the `CANDIDATES`."""
        from scipy.spatial import ConvexHull  # slow to import

        points = np.concatenate([self.rates, [[0, 0], [1, 0], [1, 1]]])
        across, up, offset = ConvexHull(points).equations.T
        is_above = up > 1e-9
        return (-(CANDIDATES[:, None] * across[is_above] + offset[is_above]) / up[is_above]).min(1).clip(0, 1)

    def chord_through(self, target: np.ndarray) -> tuple[float, float, float]:
        """Two thresholds from 0 to 1, and the probability of the second, whose mean rates are nearest to a target."""
        missed = (self.rates - target) * (self.sizes > 0)
        if np.abs(missed[len(missed) // 2]).max() < 1e-9:
            return UNCHANGED
        crossing = int(np.clip((missed.sum(1) > 0).sum(), 1, len(missed) - 1))
        strict, lenient = missed[crossing:].T[:, :, None], missed[:crossing].T[:, None]
        chords = lenient - strict
        squared_length = np.square(chords).sum(0).clip(min=1e-24)
        probability = (-(strict * chords).sum(0) / squared_length).clip(0, 1)
        distance = np.abs(strict + probability * chords).max(0)
        cost = distance + RANDOM_COST * np.sqrt(squared_length)
        first, second = np.unravel_index(cost.round(9).argmin(), cost.shape)
        steps = len(missed) - 1
        return float(crossing + first) / steps, float(second) / steps, float(probability[first, second])


def equalised(counts: Tensor, merit: Callable[[Tensor], Tensor], strength: float) -> Tensor:
    """Give some groups the best rates that all of them can reach.

    Args:
        counts: Score histograms [groups, label, bins], with the favourable label second.
        merit: Maps confusion matrices [..., label, prediction] to the value that is maximised.
        strength: The fraction of the way from each group's own rates to the common ones.

    Returns:
        For each group two thresholds, from 0 to 1 along the bins, and the probability of the second: [groups, 3].
    """
    curves = [Curve.of(table) for table in counts.numpy()]
    pooled = Curve.of(counts.sum(0).numpy())
    if sum(bool(curve.sizes.any()) for curve in curves) < 2 or not pooled.sizes.all():  # nothing to compare
        return counts.new_tensor([UNCHANGED] * len(curves))
    # The curve of a few samples may be poor by chance, and would hold all other groups down to it.
    limiting = [curve for curve in curves if curve.sizes.min() >= FEW] or [pooled]
    recall = np.min([curve.highest_recall() for curve in limiting], 0)
    common = np.stack([CANDIDATES, recall], 1)
    own = np.stack([curve.unchanged for curve in curves])[:, None]
    targets = own + strength * (common - own)  # [groups, candidates, label]
    sizes = np.stack([curve.sizes for curve in curves])[:, None]
    selected = (targets * sizes).sum(0)
    confusion = torch.from_numpy(np.stack([sizes.sum(0) - selected, selected], -1))
    best = int(merit(confusion).round(decimals=6).argmax())  # sums in another order choose the same
    return counts.new_tensor([curve.chord_through(goal) for curve, goal in zip(curves, targets[:, best], strict=True)])
