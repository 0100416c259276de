from __future__ import annotations

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import input_blocks
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount


@part
class ByFeature(FixedCount):
    """Feature skew: give each client one range of a feature, such as age.

    Samples are sorted by the feature, with ties broken at random, and cut into N parts of equal size. Client 0 gets the
    smallest values. `assign` returns client indices [n].

    Raises BadInput if the data have no such feature. Source: textbook (covariate shift).
    """

    in_menu = "first"
    label = "By feature range"
    tag = "other features"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    feature: str | None = Field(None, description="the feature that is split into ranges; empty means the first")

    def assign(self, data: Data, key: Tensor) -> Tensor:
        if self.feature is not None and self.feature not in data.features:
            raise BadInput(f"partition.feature = {self.feature!r} is not a feature of this dataset; "
                           + (f"choose from {', '.join(data.features[:20])}" if data.features else
                              "its features have no names, so leave it empty to use the first"))
        column = data.features.index(self.feature) if self.feature else 0
        values = torch.cat([x.flatten(1)[:, column].clone() for x in input_blocks(data.x)]).cpu()
        order = seeds.permutations(key, len(values))
        order = order[values[order].argsort(stable=True)]
        owner = torch.empty_like(order)
        owner[order] = torch.arange(len(order)) * self.clients // max(len(order), 1)
        return owner

    def phrase(self) -> str:
        return f"by ranges of {self.feature or 'the first feature'}, one per client"
