from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any, Literal

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class ItemTable(nn.Module):
    """The item embeddings `weight` [rows, dim]. With hashing, several items share a row."""

    def __init__(self, items: int, rows: int, dim: int, hashing: str):
        super().__init__()
        self.items, self.hashing = items, hashing
        self.weight = nn.Parameter(0.1 * torch.randn(rows, dim))

    def forward(self, users: Tensor) -> Tensor:
        """The table holds no user embeddings, so by itself it scores all items [B, items] as zero."""
        return self.weight.new_zeros(len(users), self.items)


@fl.part
class ItemEmbeddings(fl.Net):
    """A table of item embeddings for matrix factorisation, optionally shrunk by hashing.

    The only parameter is `weight` [rows, dim]. Without hashing, each item has a row. Otherwise there are `fraction`
    times as many rows as items: "frequency" (recommended) gives half of them to the most frequent items and shares the
    rest, "graph" gives one to each cluster of the user-item graph (GraphHash), and "random" spreads the items evenly.
    For the first two, all clients upload their training interactions before round 1, and the rows of the items are sent
    with every download. Use it with `ImplicitMF`.

    Raises BadInput for fields out of range, or with other local training. Source: Wu et al. (2025), and their code.
    """

    from_setting = ()

    dim: int = Field(16, ge=1, le=512, description="number of values per embedding")
    hashing: Literal["none", "graph", "random", "frequency"] = Field(
        "none", description="which items share an embedding: none, those of a graph cluster, random or rare ones")
    fraction: float = Field(0.25, gt=0, le=1, description="size of the hashed table as a fraction of the full one")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        rows = outputs if self.hashing == "none" else max(1, math.floor(round(self.fraction * outputs, 9)))
        return ItemTable(outputs, rows, self.dim, self.hashing)

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        if not isinstance(e.local, fl.Recommender):
            yield fl.Problem(f"net = {type(self).__name__} cannot be trained by local = {type(e.local).__name__}",
                             "set local to 'implicit_mf'", "local")

    def moot(self, e: fl.Experiment) -> dict[str, Any]:
        return {"fraction": 1.0} if self.hashing == "none" else {}

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "web_visits", "min_visits": 22}, "partition": "natural",
                "net": {"part": "item_embeddings", "dim": 4}, "local": "implicit_mf"}

    def phrase(self) -> str:
        how = {"graph": "modularity clustering of the user-item graph (GraphHash, Wu et al., 2025)",
               "random": "random hashing", "frequency": "frequency hashing"}.get(self.hashing)
        return f"a table of {self.dim}-dimensional item embeddings" + (
            f", reduced to {100 * self.fraction:g}% of its rows by {how}" if how else "")
