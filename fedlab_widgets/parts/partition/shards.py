import torch
from pydantic import Field

from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount
from .strata import strata


@part
class Shards(FixedCount):
    """Pathological non-IID split: sort the samples by label, cut them into shards and give each client a few.

    Samples are shuffled within each class and cut into clients x shards shards whose sizes differ by at most one. Each
    client gets `shards` of them at random. With shards = 1 most clients have a single class; with many, the split is
    nearly IID. A shard may span the boundary between two classes. `assign` returns client indices [n].

    Raises BadInput for fields out of range, or if there are more shards than samples. Source: McMahan et al. (2017)
    (MNIST: 200 shards of 300 samples, two for each of 100 clients).
    """

    in_menu = "first"
    label = "Label shards"
    tag = "other labels"
    skews = "labels"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    shards: int = Field(2, ge=1, le=1000, description="shards per client, roughly the maximum number of classes it has")

    def assign(self, data, key):
        rows, pieces = len(data.y), self.clients * self.shards
        if pieces > rows:
            raise BadInput(f"partition.shards = {self.shards} for {self.clients} clients needs {pieces} shards, but "
                           f"there are only {rows} training samples; use at most {rows // self.clients}, or fewer "
                           "clients")
        order = seeds.permutations(seeds.fold(key, 0), rows)
        order = order[strata(data, self.name)[0][order].argsort(stable=True)]
        dealt = seeds.permutations(seeds.fold(key, 1), pieces) // self.shards   # the client of each piece
        owner = torch.empty_like(order)
        owner[order] = dealt[torch.arange(rows) * pieces // rows]
        return owner

    def phrase(self):
        return (f"by label: the sorted samples were cut into {self.clients * self.shards:,} shards, of which each "
                f"client received {self.shards} (McMahan et al., 2017)")
