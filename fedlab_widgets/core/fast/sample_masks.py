"""Dropout masks under DP-SGD. On a CPU, a sample's masks do not depend on how samples and clients are grouped."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

from ..data.device_copies import upload
from ..random.noise import generator_for
from .seeded_dropout import SeededDropout


class SampleMasks:
    """The masks of one client in one step. Each dropout call has its own stream, from which samples draw in turn."""

    def __init__(self, seed: int, device: torch.device):
        self._seed = seed
        self._device = device
        self._streams: dict[int, torch.Generator] = {}

    def stream(self, call: int) -> torch.Generator:
        """The generator of the dropout call with this position in a forward pass."""
        if call not in self._streams:
            self._streams[call] = generator_for(self._device).manual_seed(self._seed + call)
        return self._streams[call]


def drawn(clients: Sequence[SampleMasks], call: int, shape: Sequence[int], p: float, device: torch.device) -> Tensor:
    """The clients' next masks [C, *shape], which are true with probability p."""
    streams = [client.stream(call) for client in clients]
    numbers = torch.empty(len(streams), *shape, dtype=torch.float32, device=streams[0].device)
    for block, stream in zip(numbers, streams, strict=True):
        block.uniform_(generator=stream)  # unlike with `bernoulli_`, two short draws equal one long one
    return upload(numbers < p, device)


class SampleDropout(SeededDropout):
    """The context of one forward pass, in which dropout takes the next masks of these clients."""

    def __init__(self, clients: Sequence[SampleMasks]):
        super().__init__(())
        self.clients = clients
        self._calls = 0

    def mask(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        return self.next_masks(shape, p, device)[0]

    def next_masks(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        """The masks [C, *shape] of the next dropout call."""
        self._calls += 1
        return drawn(self.clients, self._calls - 1, shape, p, device)
