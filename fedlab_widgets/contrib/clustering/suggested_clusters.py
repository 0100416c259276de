"""Clusters of clients from their signatures alone, or one of all where signatures show none."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from torch import Tensor

from ...core.random import seeds
from ...core.types import chunks_of
from .minhash import Signatures

MOST = 16      # clusters: as many as a net may have branches
SAMPLE = 300   # clients that are clustered; the others join the cluster they are most like
GAP = 1.5      # how many times the next one an eigenvalue must be, to stand out …
FAINT = 0.2    # … and what share of the largest
CLEAR = 0.05   # the silhouette from which on clusters are suggested
CHANCE = 0.01  # how often noise alone may pass for clusters


def suggest(signatures: Signatures, key: Tensor, k: int | None = None) -> np.ndarray:
    """The cluster [N] of each client, numbered by their first clients: k of them at most, by Ward's linkage. Without k
    as many as the eigengap shows, or one where they are not clear or might be noise."""
    clients = len(signatures.values)
    sample = seeds.subset(key, clients, min(clients, SAMPLE)).numpy()
    few = replace(signatures, values=signatures.values[sample])
    agreement = few.agreement(np.arange(len(sample)))
    found = _ward(agreement, k or _eigengap(agreement))
    count = found.max() + 1
    if count == 1 or k is None and not (_clear(few.similarity(agreement), found) and _confirmed(few, count)):
        return np.zeros(clients, dtype=np.int64)
    members = np.eye(count)[found] / np.bincount(found)
    every = np.concatenate([(members.T @ signatures.agreement(sample, some)).argmax(0)
                            for some in chunks_of(clients, 2000)])
    every[sample] = found
    return np.unique(every, return_index=True)[1].argsort().argsort()[every]


def _eigengap(agreement: np.ndarray) -> int:
    """How many clusters there are: k of them make k - 1 eigenvalues of the centred matrix stand out. The last gap
    counts, since the largest, like the best silhouette, misses clusters within clusters."""
    centred = agreement - agreement.mean(0) - agreement.mean(1, keepdims=True) + agreement.mean()
    values = np.linalg.eigvalsh(centred)[::-1][:min(MOST, len(centred) // 2)]
    gaps = np.flatnonzero((values[:-1] > GAP * values[1:]) & (values[:-1] > FAINT * values[0]))
    return int(gaps[-1]) + 2 if len(gaps) else 1


def _ward(agreement: np.ndarray, k: int) -> np.ndarray:
    from scipy.cluster.hierarchy import fcluster, linkage

    apart = np.sqrt(1 - agreement[np.triu_indices(len(agreement), 1)])   # the root of Hamming's distance is Euclidean
    return fcluster(linkage(apart, "ward"), k, "maxclust") - 1


def _clear(similarity: np.ndarray, clusters: np.ndarray) -> bool:
    from sklearn.metrics import silhouette_score

    return silhouette_score((1 - similarity).clip(0), clusters, metric="precomputed") >= CLEAR


def _confirmed(signatures: Signatures, k: int) -> bool:
    """Whether clusters found in half of the entries show in the other half: a few noisy bits fall into neat clusters
    whatever clients hold. A sign test over entries, which are independent."""
    from scipy.special import bdtrc

    found = _ward(Signatures(signatures.values[:, ::2]).agreement(np.arange(len(signatures.values))), k)
    a, b = np.triu_indices(len(found), 1)
    inside = found[a] == found[b]
    if inside.all() or not inside.any():
        return False
    contrast = np.where(inside, (~inside).sum(), -inside.sum())
    gaps = np.array([contrast @ (entry[a] == entry[b]) for entry in signatures.values[:, 1::2].T])
    return bool(bdtrc((gaps > 0).sum() - 1, (gaps != 0).sum(), 0.5) <= CHANCE)
