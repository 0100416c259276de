from __future__ import annotations

import warnings

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import input_blocks
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount

FITTED = 5000   # rows from which the centres are found


@part
class Clustered(FixedCount):
    """Feature skew: give each client one k-means cluster of the samples.

    scikit-learn fits the centres on up to 5,000 samples, and `assign` returns the index of the nearest centre [n]. With
    fewer distinct samples than clients, some clients get none.

    Raises BadInput if `clients` is out of range. Source: McAllister et al. (2025), which clusters the features of a
    pretrained model.
    """

    label = "Feature clusters"
    tag = "other features"

    clients: int = Field(10, ge=1, le=1000, description="number of clients")

    def assign(self, data: Data, key: Tensor) -> Tensor:
        from sklearn.cluster import KMeans  # slow to import
        from sklearn.exceptions import ConvergenceWarning

        if data.x.dim() < 2:
            raise BadInput("partition = Clustered needs inputs of one fixed shape. Choose iid, dirichlet or quantity.")
        fitted = data.x[seeds.subset(key, len(data.x), min(len(data.x), FITTED))]
        some = torch.cat([*input_blocks(fitted)]).flatten(1).cpu().double()
        means = KMeans(min(self.clients, len(some)), n_init=1, random_state=int(seeds.bits(seeds.fold(key, 0), 1)))
        with warnings.catch_warnings(action="ignore", category=ConvergenceWarning):
            centres = torch.from_numpy(means.fit(some.numpy()).cluster_centers_)
        return torch.cat([torch.cdist(rows.double(), centres).argmin(1)
                          for x in input_blocks(data.x) for rows in x.flatten(1).cpu().split(FITTED)])

    def phrase(self) -> str:
        return "by k-means on their features, with one cluster per client"
