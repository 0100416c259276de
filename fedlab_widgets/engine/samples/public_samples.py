"""The samples that a method gives to its server, or to every client. They come from the setting's training data."""

from __future__ import annotations

from dataclasses import replace

import torch

from ...core.data.client_data import Data, Shards, selected
from ...core.random import seeds


def shared_samples(data: Data, shards: Shards, count: int, seed: int, removed: bool) -> tuple[Data, Shards]:
    """Draw up to `count` of the clients' labelled training samples, with the labels that the clients train on.

    Args:
        data: The task's data on the run's device.
        shards: The clients' samples.
        count: The number that the method asks for. It gets half of the clients' samples at most.
        seed: The run's seed.
        removed: Whether the clients give them up, half of their training samples at most. Otherwise they are copies.

    Returns:
        The public samples, and the clients' samples.
    """
    owner, candidates = shards.owners()
    if removed:   # each client's samples are in random order
        candidates &= torch.arange(len(owner)) >= (shards.offsets + (shards.train + 1) // 2)[owner]
    positions = candidates.nonzero()[:, 0]
    count = min(count, len(positions), len(owner) // 2)
    drawn = positions[seeds.subset(seeds.keys(seed, "common rows", 0, 0), len(positions), count)]
    drawn = drawn[seeds.permutations(seeds.keys(seed, "common rows", 1, 0), len(drawn))]   # not sorted by client
    public = replace(data, **{name: selected(getattr(shards, name), drawn, None, None) for name in ("x", "y", "group")})
    if removed:
        shards = shards.only(torch.ones_like(candidates).index_fill(0, drawn, False))
    return public, shards
