"""Graphs that are drawn: clients of two kinds, to which the same features mean different labels."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes, training_size
from ....core.random import seeds
from ....core.spec.part import part
from ..base import NODE
from ..graph import around
from .named_dataset import NamedDataset

NEAR, FAR = 0.08, 0.01    # chances of an edge between two nodes of a client: of one label, and of two
COLUMNS, SIGN = 32, 0.4   # features of a node, and how much of the sign of its label is among their noise
TEST_SHARE = 0.2


@part
class OpposedCommunities(NamedDataset):
    """Node classification with one graph per client, in two communities that label the same features differently.

    Each of the `clients` graphs has `nodes` nodes with float32 features [nodes, 32] and uniform labels. Graphs follow a
    stochastic block model: two nodes are linked with probability 0.08 if their labels are equal and 0.01 otherwise, and
    there are no edges between graphs. A node's features are `e + 0.4 s[(y + k) mod labels]`, where e and the class
    signatures s [labels, 32] are standard normal, and the group k is 0 for even clients and 1 for odd ones. Features
    are propagated twice, as in `fl.from_graph`. A fifth of the nodes is the test set.

    Raises BadInput for fields out of range. Source: original, a small substitute for the communities of
    Baek et al. (2023).
    """

    names_clients: ClassVar[bool] = True

    clients: int = Field(16, ge=2, le=200, description="number of clients, each with its own graph")
    nodes: int = Field(100, ge=20, le=500, description="number of nodes per graph")
    labels: int = Field(4, ge=2, le=20, description="number of classes")
    seed: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the generated data, independent of the experiment's seed")

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(training_size(self.clients * self.nodes), shape=(32,), classes=self.labels, clients=self.clients)

    def load(self) -> Data:
        key, rows = seeds.keys(self.seed, "opposed communities", 0, 0), self.clients * self.nodes
        client = torch.arange(rows) // self.nodes
        y = (seeds.uniforms(seeds.fold(key, 0), rows, torch.float64) * self.labels).long()
        kind = client % 2
        signs, noise = (seeds.normals(seeds.fold(key, i), count * COLUMNS, torch.float64).view(count, COLUMNS)
                        for i, count in ((1, self.labels), (2, rows)))
        x = noise + SIGN * signs[(y + kind) % self.labels]

        a, b = torch.triu_indices(self.nodes, self.nodes, 1)
        first = self.nodes * torch.arange(self.clients)[:, None]
        a, b = (a + first).flatten(), (b + first).flatten()   # all pairs of nodes within a client
        linked = seeds.uniforms(seeds.fold(key, 3), len(a), torch.float64) < torch.where(y[a] == y[b], NEAR, FAR)
        x = around(x, torch.stack([a[linked], b[linked]], 1)).float()

        order = seeds.permutations(seeds.fold(key, 4), rows)
        test, train = order.split([held := round(TEST_SHARE * rows), rows - held])
        return Data(x[train], y[train], kind[train], x[test], y[test], kind[test], groups=("even", "odd"),
                    labels=tuple(map(str, range(self.labels))), client=client[train], test_client=client[test])

    def privacy_unit(self, load: Callable[[], Data]) -> tuple[str, str]:
        return NODE

    def phrase(self) -> str:
        return (f"the nodes of {self.clients} synthetic graphs of {self.nodes} nodes each, with {self.labels} classes, "
                "where the same node features indicate different classes in the two halves of the graphs")
