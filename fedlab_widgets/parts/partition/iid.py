import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part
from .base import Partition


@part
class IID(Partition):
    """Shuffle the samples and split them evenly, so that all clients have the same distribution.

    `assign` returns client indices [n]. Client sizes differ by at most one.

    Raises BadInput if `clients` is out of range. Source: textbook; the first of the three splits of
    Hamman and Dutta (2024).
    """

    in_menu = "first"
    label = "IID"
    tag = "alike"
    _assigns_persons = True

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")

    def count(self, data):
        return self.clients

    def assign(self, data, key):
        order = seeds.permutations(key, len(data.y))
        owner = torch.empty_like(order)
        owner[order] = torch.arange(len(order)) % self.clients
        return owner

    def phrase(self):
        return "uniformly at random (IID)"
