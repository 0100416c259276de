"""Graphs whose nodes are rows: what a net sees of a node is what is around it, within its client."""

from __future__ import annotations

from numbers import Integral
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.keywords import keyword_hints
from ...readers import splits
from ...readers.user_arrays import as_array, without_tensors
from .array_reader import from_arrays
from .arrays import Arrays

STEPS = 2   # how far a node sees, as through the two layers of the usual graph convolutional net


@keyword_hints("group", "favourable", "loss", "metrics", "positive")
def from_graph(edges: Any, features: Any, labels: Any, client: Any, name: str = "my graph", *, test: Any = None,
               validation: Any = 0.2, neighbours: int | None = None, **options: Any) -> Arrays:
    """Create a node classification task from a graph that is split into one subgraph per client.

    Edges are undirected, and edges between clients are removed. Each sample is a node's features after two propagation
    steps, each of which averages a node with its neighbours (Wu et al., 2019), so any model and method can be used.
    Propagation runs once and is transductive: it uses the features of held-out nodes, but not their labels. Keep the
    natural partition, because any other would spread samples that contain each other's features over different clients.

    Args:
        edges: Pairs of node indices, shape [E, 2].
        features: Node features, shape [nodes, features].
        labels: Node labels, shape [nodes].
        client: The client of each node, shape [nodes].
        name: Display name of the dataset.
        test: A boolean mask [nodes] of the test nodes, or the fraction to split off (default 0.2).
        validation: The fraction of each client's samples that is held out (may be 0), or a mask as for `test`.
        neighbours: For `fl.GCN`: make each sample a node's neighbourhood [1 + neighbours, 1 + features] instead. A node
            with more neighbours than this gets a fixed random sample of them.
        **options: As in `from_arrays`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For invalid node indices, unequal lengths, a client without an internal edge, and anything that
            `from_arrays` rejects.

    Example:
        >>> ring = [(i, (i + 1) % 12) for i in range(12)]
        >>> from_graph(ring, np.eye(12), np.arange(12) % 2, client=np.arange(12) // 6).shape
        (12, 12)
    """
    x, pairs, holder = _numbers("features", features), _numbers("edges", edges), as_array(client)
    if x.ndim != 2 or not len(x):
        raise BadInput(f"features has shape {x.shape}; pass one row per node, as [nodes, features]")
    if not np.isfinite(x).all():
        raise BadInput("features has missing or infinite values; impute them, because they would propagate to "
                       "neighbouring nodes")
    for field, values in (("labels", as_array(labels)), ("client", holder)):
        if values.shape[:1 if field == "labels" else None] != (len(x),):
            raise BadInput(f"{field} has shape {values.shape}, but features has {len(x)} nodes; pass one value per "
                           "node")
    if not pairs.size:
        raise BadInput("edges is empty; pass pairs of node indices, or use fl.from_arrays for data without a graph")
    if pairs.ndim != 2 or pairs.shape[1] != 2:
        turned = "; yours are transposed: pass edges.T" if pairs.ndim == 2 and len(pairs) == 2 else ""
        raise BadInput(f"edges has shape {pairs.shape}; pass pairs of node indices, as [edges, 2]{turned}")
    wrong = pairs[(pairs < 0) | (pairs >= len(x)) | (pairs % 1 != 0)]
    if len(wrong):
        raise BadInput(f"edges contains node {wrong[0]:g}, but features has nodes 0 to {len(x) - 1}; number the nodes "
                       "by their position in features, from 0")
    ends = pairs.astype(np.int64)
    inside = ends[(holder[ends[:, 0]] == holder[ends[:, 1]]) & (ends[:, 0] != ends[:, 1])]
    alone = sorted({*holder.tolist()} - {*holder[inside[:, 0]].tolist()}, key=str)
    if alone:
        raise BadInput(f"client {alone[0]!r} has no edge between two of its own nodes, and edges to other clients are "
                       f"removed; assign its nodes to another client or drop them (clients affected: {len(alone)})")
    if neighbours is not None and (not isinstance(neighbours, Integral) or neighbours < 1):
        raise BadInput(f"neighbours = {neighbours!r} must be a positive integer, or None for propagated features")
    graph = torch.tensor(np.ascontiguousarray(x)), torch.from_numpy(inside)
    seen = around(*graph) if neighbours is None else neighbourhoods(*graph, int(neighbours))
    test, validation = without_tensors(test), without_tensors(validation)
    test = test if splits.is_share(test) else splits.mask_of(test, len(x), "")
    validation = validation if splits.is_share(validation) else splits.mask_of(validation, len(x), "", "validation")
    task = from_arrays(seen.numpy(), labels, client=client, name=name, test=test, validation=validation, **options)
    return task.model_copy(update={"made_by": "fl.from_graph with the same graph", "own_hashes": "never"})


def around(x: Tensor, edges: Tensor) -> Tensor:
    """Features x [nodes, F] after STEPS means over each node and its neighbours; edges [E, 2], each counts once.

    >>> around(torch.tensor([[0.0], [4.0], [8.0]]), torch.tensor([[0, 1], [1, 0]])).tolist()
    [[2.0], [2.0], [8.0]]
    """
    a, b = torch.cat([edges, edges.flip(1)]).unique(dim=0).T
    many = 1 + torch.bincount(a, minlength=len(x)).to(x)[:, None]
    for _ in range(STEPS):
        x = x.index_add(0, a, x[b]) / many
    return x


def neighbourhoods(x: Tensor, edges: Tensor, most: int) -> Tensor:
    """All that two graph convolutions need of each node: [nodes, 1 + most, 1 + F], from x [nodes, F] and edges [E, 2].

    With the normalised adjacency matrix A, a node i gets the row (A_ij, (A x)_j) for itself and each neighbour j, and
    then zeros. Of more than `most` neighbours it gets a fixed random sample, whose weights are scaled up.
    """
    pairs = torch.cat([edges, edges.flip(1)]).unique(dim=0)
    pairs = pairs[seeds.permutations(seeds.keys(0, "neighbours", 0, 0), len(pairs))]
    i, j = pairs[pairs[:, 0].argsort(stable=True)].T
    degree = i.bincount(minlength=len(x))
    own, weight = 1 / (1 + degree).to(x), ((1 + degree[i]) * (1 + degree[j])).to(x).rsqrt()
    propagated = (own[:, None] * x).index_add(0, i, weight[:, None] * x[j])
    place = 1 + torch.arange(len(i)) - (degree.cumsum(0) - degree)[i]
    weight, kept = weight * (degree[i].to(x) / most).clamp(min=1), place <= most
    found = x.new_zeros(len(x), 1 + most, 1 + x.shape[1])
    found[:, 0] = torch.cat([own[:, None], propagated], 1)
    found[i[kept], place[kept]] = torch.cat([weight[kept, None], propagated[j[kept]]], 1)
    return found


def _numbers(field: str, values: Any) -> np.ndarray:
    try:
        return np.asarray(as_array(values), dtype=np.float64)
    except (TypeError, ValueError) as error:
        raise BadInput(f"{field} contains non-numeric values ({error}); pass an array of numbers") from None
