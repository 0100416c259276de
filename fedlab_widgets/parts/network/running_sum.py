"""What the server has of a round while clients report: one running sum, or one at each aggregator of a tree."""

from __future__ import annotations

from functools import reduce
from operator import add
from typing import TYPE_CHECKING, Any

from torch import Tensor

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


class RunningSum:
    """Folds rows [b, D] as they come; `total` is what a flat server would have, in another order of sums."""

    def __init__(self, e: Experiment, clients: int):
        self._fold, self._leaves = e.aggregate.fold, e.network.leaves(clients)
        self._nodes = None if self._leaves is None else e.network.shares(clients)
        self._sums: dict[tuple[int, int], Any] = {}   # by node and aggregator

    def add(self, rows: Tensor, weights: Tensor, at: int) -> None:
        """Take in the rows of the clients at places `at` and after."""
        if self._leaves is None or self._nodes is None:
            self._sums[0, 0] = self._fold(self._sums.get((0, 0)), rows, weights)
            return
        leaves, nodes = (places[at:at + len(rows)] for places in (self._leaves, self._nodes))
        for leaf in leaves.unique().tolist():
            mine = leaves == leaf
            place = int(nodes[mine][0]), leaf
            self._sums[place] = self._fold(self._sums.get(place), rows[mine.to(rows.device)], weights[mine])

    @property
    def total(self) -> Any:
        """The sum of all; None where nobody came. A node adds up its own before anything travels."""
        nodes: dict[int, Any] = {}
        for (node, _), some in sorted(self._sums.items(), key=lambda item: item[0]):
            nodes[node] = nodes[node] + some if node in nodes else some
        return reduce(add, nodes.values()) if nodes else None
