"""Quantiles from summed counts: clients count their values between probes, and the server adds probes where they are.

Probes are spaced by their rank among all float32 numbers, so no range or scale has to be known. Four passes separate
neighbouring floats, which is all that standardising leaves of a column with a sentinel such as 1e9.
"""

from __future__ import annotations

import numpy as np

PASSES = 4
PROBES = 384   # added per feature and pass
LARGEST = float(np.finfo(np.float32).max)


def refined(probes: np.ndarray, counts: np.ndarray) -> np.ndarray:
    """Add probes to a feature's sorted ones [P], in those of the P + 1 intervals around them that have counts."""
    bounds = np.r_[-LARGEST, probes, LARGEST].astype(np.float32)
    ranks = np.sign(bounds) * np.abs(bounds).view(np.int32).astype(float)
    shares = np.ones_like(counts)
    if counts.any():   # half of the probes go by count, and half equally, for rare values
        shares = counts / counts.sum() + (counts > 0) / (counts > 0).sum()
    new = np.interp(np.linspace(0, shares.sum(), PROBES + 2)[1:-1], np.r_[0, shares.cumsum()], ranks)
    return np.sort(np.r_[bounds[1:-1], np.copysign(np.abs(new).round().astype(np.int32).view(np.float32), new)])


def carried(old_probes: np.ndarray, old_counts: np.ndarray, probes: np.ndarray, shares: np.ndarray) -> np.ndarray:
    """Divide earlier counts, which other clients may have sent, among the finer intervals in proportion to `shares`."""
    parent = np.searchsorted(old_probes, np.r_[probes, np.inf])
    shares = shares + (np.bincount(parent, shares) == 0)[parent]
    return old_counts[parent] * shares / np.bincount(parent, shares)[parent]


def quantiles(probes: np.ndarray, counts: np.ndarray, bins: int) -> np.ndarray:
    """The edges [bins - 1] of bins with equal counts, of which at least two intervals have some. The last may repeat.

    A frequent value counts as one bin, so that the others share the rest, and few values get a bin each.
    """
    filled = np.flatnonzero(counts)
    rest = np.sort(counts[filled]).cumsum()[::-1][:bins]   # without the largest 0, 1, 2, ...
    weights = np.minimum(counts[filled], (rest / (bins - np.arange(len(rest)))).min())
    cuts = np.flatnonzero(np.diff((bins * (weights.cumsum() - weights / 2) / weights.sum()).astype(int)))
    edges = probes[filled[cuts]] / 2 + probes[filled[cuts + 1] - 1] / 2
    return np.pad(edges, (0, bins - 1 - len(edges)), "edge")
