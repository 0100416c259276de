import torch
from pydantic import Field

from ...core.data.client_data import own_uniforms
from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount


@part
class IID(FixedCount):
    """Shuffle the samples and split them evenly, so that all clients have the same distribution.

    `assign` returns client indices [n]. Client sizes differ by at most one. With a schema or secret noise, each sample
    draws its client on its own, so they differ by chance.

    Raises BadInput if `clients` is out of range. Source: textbook; the first of the three splits of
    Hamman and Dutta (2024).
    """

    in_menu = "first"
    label = "IID"
    tag = "alike"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")

    def _assigns_alone(self, task, protects_persons):
        return task._has_own_hashes or self.clients == 1

    def assign(self, data, key):
        if data.hashes is not None:
            return (own_uniforms(data.hashes, key, 1)[:, 0] * self.clients).long()
        order = seeds.permutations(key, len(data.y))
        owner = torch.empty_like(order)
        owner[order] = torch.arange(len(order)) % self.clients
        return owner

    def phrase(self):
        return "uniformly at random (IID)"
