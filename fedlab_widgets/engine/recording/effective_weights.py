"""The weight that an aggregator gave each update, inferred from its result. It works for any rule, or gives up."""

from __future__ import annotations

import numpy as np
import torch

COORDINATES = 512   # that the weights are fitted to
TOLERANCE = 1e-4    # of the fit, relative to the aggregate's norm; rounding in float32 stays well below
ROUNDING = 2e-5     # the same for hundreds of updates, each of which matters less
SPARE = 32          # coordinates beyond the number of updates, which confirm a fit


def effective_weights(updates: np.ndarray, aggregate: np.ndarray) -> np.ndarray | None:
    """Find the weights [C] with which the updates [C, D] make up their aggregate [D].

    A rule such as Krum returns a weighted sum of the updates. A rule such as the median returns a weighted sum of each
    coordinate's sorted values, and a client's weight is then its mean over the coordinates. Equal updates share their
    weight. None is returned for any other rule, and if other weights would give the same result.

    >>> updates = np.random.default_rng(0).normal(size=(3, 99)) + [[0], [0], [50]]
    >>> effective_weights(updates, updates[1]).round(2).tolist()
    [0.0, 1.0, 0.0]
    >>> effective_weights(updates, np.median(updates, axis=0)).round(1).tolist()
    [0.6, 0.4, 0.0]
    """
    differing = np.flatnonzero((updates != updates[0]).any(0))
    if len(differing) <= len(updates):
        return None
    some = differing[::-(-len(differing) // COORDINATES)]
    updates, aggregate = updates[:, some], aggregate[some]
    group = _groups(updates)
    shared = _fit(updates[np.unique(group, return_index=True)[1]], aggregate)
    if shared is None:
        order = updates.argsort(0)
        by_rank = _fit(np.take_along_axis(updates, order, 0), aggregate)
        if by_rank is None:
            return None
        shared = np.bincount(group, by_rank[order.argsort(0)].mean(1))
    return (shared / np.bincount(group))[group]


def _fit(vectors: np.ndarray, target: np.ndarray) -> np.ndarray | None:
    """The only non-negative weights with which the vectors add up to the target, if there are such."""
    from scipy.optimize import nnls  # slow to import, and a mean does not need it

    norms = np.linalg.norm(vectors, axis=1).clip(min=1e-300)
    units, length = vectors / norms[:, None], np.linalg.norm(target)
    try:
        weights, residual = nnls(units.T, target / (length or 1))
    except RuntimeError:   # it did not converge
        return None
    if residual > TOLERANCE:
        return None
    weights[weights < TOLERANCE] = 0
    # Among dependent vectors, a fit that needs fewer of them than they have dimensions is no coincidence.
    rank = np.linalg.matrix_rank(units, tol=TOLERANCE)
    if rank < vectors.any(1).sum() and np.count_nonzero(weights) >= rank:
        return None
    return weights * length / norms


def sum_weights(updates: np.ndarray, aggregate: np.ndarray) -> np.ndarray | None:
    """The weights [C] of a weighted sum of hundreds of updates [C, K], for which `effective_weights` is too slow."""
    length = np.sqrt(np.square(aggregate).sum())
    if (same := np.square(updates - aggregate).sum(1) <= (ROUNDING * length) ** 2).any():
        return same / same.sum()
    group = _groups(updates)
    # In torch, which is limited to one thread during a run.
    distinct, target = torch.from_numpy(updates[np.unique(group, return_index=True)[1]]), torch.from_numpy(aggregate)
    if len(distinct) + SPARE > updates.any(0).sum():   # anything would fit
        return None
    norms = distinct.norm(dim=1).clamp(min=1e-300)
    units = distinct / norms[:, None]
    factor, failed = torch.linalg.cholesky_ex((units @ units.T).fill_diagonal_(1))
    if failed or factor.diagonal().min() < TOLERANCE:   # other weights would give the same result
        return None
    lengths = torch.cholesky_solve(units @ target[:, None], factor)[:, 0]
    lengths[(lengths.abs() < 1e-3 * lengths.max()) & ((lengths / norms).abs() < 1e-3 * (lengths / norms).max())] = 0
    if lengths.min() < 0 or (lengths @ units - target).norm() > ROUNDING * length:
        return None
    return ((lengths / norms).numpy() / np.bincount(group))[group]


def middle_counts(updates: np.ndarray, aggregate: np.ndarray) -> np.ndarray | None:
    """For a median or trimmed mean of updates [C, K], the number of coordinates [C] in which each was kept."""
    ordered, half = np.sort(updates.T), (len(updates) + 1) // 2
    pairs = (ordered + ordered[:, ::-1])[:, half - 1::-1]   # from the middle outwards
    pairs[:, 0] /= 1 + len(updates) % 2
    errors = np.square(pairs.cumsum(1) / np.arange(2 - len(updates) % 2, len(updates) + 1, 2) - aggregate[:, None])
    best = int(errors.sum(0).argmin())
    if not errors[:, best].sum() < ROUNDING**2 * np.square(aggregate).sum():
        return None
    kept = (ordered[:, half - 1 - best] <= updates) & (updates <= ordered[:, best - half])
    return kept[:, aggregate != 0].sum(1)   # zeros are mostly ties


def _groups(updates: np.ndarray) -> np.ndarray:
    """A number [C] for each update, shared by equal ones."""
    groups: dict[bytes, int] = {}
    return np.array([groups.setdefault(update.tobytes(), len(groups)) for update in updates])
