"""Which items share a row of the embedding table: rare ones, or those in one cluster of the user-item graph."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

import numpy as np

import fedlab_widgets as fl

if TYPE_CHECKING:
    from scipy.sparse import csr_array  # slow to import

RESOLUTIONS = (0.01, 100_000.0)
BISECTIONS = 12


def frequency_buckets(graph: csr_array, rows: int) -> np.ndarray:
    """The bucket [items] of each item: the most frequent get half of the rows, and the others share the rest evenly."""
    rank, own = np.argsort(-graph.sum(0), kind="stable").argsort(), rows // 2
    return np.where(rank < own, rank, own + (rank - own) % (rows - own))


def graph_buckets(graph: csr_array, rows: int) -> np.ndarray:
    """Cluster the items of a bipartite graph into at most `rows` buckets.

    Louvain's method maximises bipartite modularity. Its resolution is bisected to fill the table. Items without an edge
    share one bucket, and if the graph has more components than rows, so do the smallest.

    Args:
        graph: The interactions, shape [users, items].
        rows: The number of rows of the table.

    Returns:
        The bucket of each item, shape [items]. Bucket 0 is the largest.
    """
    from scipy.sparse import csr_matrix

    try:
        from sknetwork.clustering import Louvain
    except ImportError:
        raise fl.BadInput("net.hashing = 'graph' needs scikit-network, which has no wheels from Python 3.14 on; run "
                          "pip install scikit-network (needs a C++ compiler), or set net.hashing to "
                          "'frequency'") from None
    edges, unseen = csr_matrix(graph), graph.sum(0) == 0
    low, high = RESOLUTIONS
    tried = []
    for _ in fl.track(range(BISECTIONS), "aggregating"):
        resolution = math.sqrt(low * high)
        louvain = Louvain(resolution=resolution, return_probs=False, return_aggregate=False)
        labels = np.where(unseen, -1, louvain.fit(edges, force_bipartite=True).labels_col_)
        _, cluster, sizes = np.unique(labels, return_inverse=True, return_counts=True)
        tried.append((cluster, sizes))
        if len(sizes) == rows:
            break
        low, high = (resolution, high) if len(sizes) < rows else (low, resolution)
    cluster, sizes = min(tried, key=lambda found: (len(found[1]) > rows, abs(len(found[1]) - rows)))
    by_size = np.argsort(-sizes, kind="stable").argsort()
    return np.minimum(by_size[cluster], rows - 1)
