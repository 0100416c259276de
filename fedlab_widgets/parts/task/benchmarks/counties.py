"""A real graph: adjacent US counties."""

import csv
from collections.abc import Callable
from typing import ClassVar

import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes
from ....core.random import seeds
from ....core.spec.part import part
from ....readers.shipped import _read
from ..base import NODE
from ..graph import neighbourhoods
from .client_samples import numbers_among
from .named_dataset import NamedDataset

TURNOUT = 0.52, 0.62   # about the tertiles
TEST_SHARE = 0.2


@part
class Counties(NamedDataset):
    """Node classification on a real graph: voter turnout in US counties in 1980, with one state per client.

    Adjacent counties of one state are linked. Their standardised features are college education, home ownership and
    income, and the label is low, medium or high turnout. Inputs [n, 15, 4] are the neighbourhoods that `fl.GCN` reads.
    A random fifth of the counties is the test set.

    Raises BadInput for fields out of range, or if the data file is damaged. Source: Pace and Barry (1997); see
    data/SOURCES.md.
    """

    label = "US counties"
    names_clients: ClassVar[bool] = True

    min_counties: int = Field(40, ge=10, le=120, title="minimum counties",
                              description="states with fewer counties are left out")
    seed: int = Field(0, ge=0, le=2**53 - 1, description="seed of the test split, independent of the experiment's seed")

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(1800, shape=(15, 4), classes=3, clients=32)

    def load(self) -> Data:
        table = [*csv.reader(_read("counties/counties.csv.gz").decode().splitlines()[1:])]
        index, state = {row[0]: i for i, row in enumerate(table)}, torch.tensor([int(row[0][:2]) for row in table])
        values = torch.tensor([[*map(float, row[1:5])] for row in table], dtype=torch.float64)
        edges = torch.tensor([(i, index[other]) for i, row in enumerate(table) for other in row[5].split()
                              if other[:2] == row[0][:2]])
        features, y = values[:, 1:], torch.bucketize(values[:, 0].contiguous(), torch.tensor(TURNOUT))
        x = neighbourhoods((features - features.mean(0)) / features.std(0), edges, 14).float()

        order = seeds.permutations(seeds.keys(self.seed, "test counties", 0, 0), len(table))
        order = order[state.bincount()[state[order]] >= self.min_counties]
        test, train = order.tensor_split([round(TEST_SHARE * len(order))])
        codes, client = state[train].unique(return_inverse=True)
        return Data(x[train], y[train], 0 * y[train], x[test], y[test], 0 * y[test], groups=("all",),
                    labels=("low", "medium", "high"), client=client,
                    test_client=numbers_among(codes.numpy(), state[test].numpy()),
                    client_names=tuple(f"state {code:02}" for code in codes.tolist()))

    def privacy_unit(self, load: Callable[[], Data]) -> tuple[str, str]:
        return NODE

    def phrase(self) -> str:
        return (f"voter turnout in 1980 on the adjacency graph of US counties (Pace and Barry, 1997), "
                f"in the states with at least {self.min_counties} counties")
