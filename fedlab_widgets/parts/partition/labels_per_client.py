"""Label skew with a fixed number of classes per client."""

from __future__ import annotations

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount
from .strata import strata


@part
class LabelsPerClient(FixedCount):
    """Label skew: give each client exactly the same number of classes, in equal or heavy-tailed amounts.

    Client i gets class i mod K and further classes at random, or with `adjacent` those that follow it. Fewer clients
    than classes start with several, so that every class is used. Each of a class's clients first gets `min_rows` of its
    samples. The rest are divided in proportion to log-normal draws with parameter `sigma`, so 0 divides them evenly.
    `assign` returns client indices [n].

    Raises BadInput if the clients cannot cover all classes, or if a class has too few samples for its clients. Source:
    the "#C = k" split of Li et al. (2022a). With `adjacent` and `sigma` = 2, the power-law MNIST split in Flower's
    baseline of FedProx.
    """

    label = "Classes per client"
    tag = "other labels"
    skews = "labels"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    labels: int = Field(2, ge=1, le=1000, description="number of classes of each client")
    sigma: float = Field(0.0, ge=0, le=10, description="spread of client sizes: 0 is even, 2 is heavy-tailed")
    adjacent: bool = Field(False, description="give each client consecutive classes instead of random ones")
    min_rows: int = Field(1, ge=1, le=1000, description="minimum number of samples per client and class")

    def assign(self, data: Data, key: Tensor) -> Tensor:
        present, y = strata(data, self.name)[0].unique(return_inverse=True)
        held = self._classes(len(present), seeds.fold(key, 0))
        order = seeds.permutations(seeds.fold(key, 1), len(y))
        owner = torch.empty_like(order)
        for label in range(len(present)):
            samples, holders = order[y[order] == label], (held == label).any(1).nonzero()[:, 0]
            spare = len(samples) - self.min_rows * len(holders)
            if spare < 0:
                raise BadInput(f"partition.clients = {self.clients} gives a class of {len(samples)} samples to "
                               f"{len(holders)} clients, who need {self.min_rows} each; reduce partition.clients, "
                               "partition.labels or partition.min_rows")
            share = (self.sigma * seeds.normals(seeds.fold(key, 2 + label), len(holders), torch.float64)).softmax(0)
            cut = (share.cumsum(0) * spare).round().long()
            owner[samples] = holders.repeat_interleave(cut.diff(prepend=cut.new_zeros(1)) + self.min_rows)
        return owner

    def _classes(self, classes: int, key: Tensor) -> Tensor:
        """The classes [N, labels] of each client."""
        fewest = -(-classes // self.clients)
        if not fewest <= self.labels <= classes:
            raise BadInput(f"partition.labels = {self.labels} cannot divide {classes} classes among {self.clients} "
                           f"clients; use {fewest} to {classes}")
        ids = torch.arange(self.clients)[:, None]
        if self.adjacent:
            return (ids * max(classes, self.clients) // self.clients + torch.arange(self.labels)) % classes
        first = torch.arange(classes) % self.clients == ids % classes
        draws = seeds.uniforms(key, self.clients * classes).view(self.clients, classes)
        return (draws + first).topk(self.labels).indices

    def phrase(self) -> str:
        sizes = f", in log-normal amounts with sigma = {self.sigma:g}" if self.sigma else ""
        return (f"by label: each client received {self.labels} {'consecutive ' * self.adjacent}"
                f"class{'es' * (self.labels > 1)}{sizes} (following Li et al., 2022a)")
