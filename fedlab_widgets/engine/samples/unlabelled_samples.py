"""Giving the samples that the user has no labels for to clients, after all labelled samples have been split."""

from __future__ import annotations

from dataclasses import replace

import torch
from torch import Tensor

from ...core.data.client_data import Data, Shards
from ...core.random import seeds
from ...parts.partition.base import Partition, nested
from .sample_owners import peers


def unlabelled_shards(data: Data, partition: Partition, owner: Tensor, shards: Shards, seed: int) -> Shards | None:
    """The clients' shares of `data.unlabelled`, on the CPU and with the partition's feature skew.

    Args:
        data: The task's data, before the partition has transformed them.
        partition: The partition.
        owner: What it has assigned each labelled sample to [n].
        shards: The labelled samples, of which none is hidden yet.
        seed: The run's seed.
    """
    if (given := data.unlabelled) is None or partition.splits_columns:
        return None
    assert shards.source is not None
    key = seeds.keys(seed, "unlabelled samples", 0, 0)
    assigned = nested(partition)[0].assign_unlabelled(data, given)
    if assigned is None:
        assigned = owner[torch.where(given.anchor >= 0, given.anchor, peers(given.group, data.group, key))]
    usable = (assigned >= 0) & ((given.anchor < 0) | torch.isin(given.anchor, shards.source[shards.owners()[1]]))
    if not len(rows := usable.nonzero()[:, 0]):
        return None
    alone = replace(data, x=given.x[rows], y=data.y.new_zeros(len(rows), *data.y.shape[1:]), client=given.client[rows],
                    group=given.group[rows].clamp(min=0), index=given.index[rows], times=None, ids=None, origin=None,
                    stratified=False, is_validation=None)
    return Shards.of(partition.seen(alone, assigned[rows], key), assigned[rows], shards.clients, seed,
                     partition.holdings(data), held_out=0)
