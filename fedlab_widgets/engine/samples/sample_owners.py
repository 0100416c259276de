"""Which client holds each sample, including the validation samples that a task brings and its test samples."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.random import seeds
from ...parts.partition.base import Partition

PER_SAMPLE = ("x", "y", "group", "client", "index", "origin", "ids")


def owners_of(partition: Partition, data: Data, key: Tensor) -> Tensor:
    """Like `partition.assign`, but it also places a validation set that the partition gives to nobody."""
    owner = partition.assign(data, key)
    if (held := data.is_validation) is None:
        return owner
    owner = owner.clone()
    if not torch.isin(owner[owner >= 0], owner[~held]).all():  # a small client has drawn nothing to train on
        owner[~held] = partition.assign(_training_only(data), key)
        owner[held] = -1
    if (owner[held] < 0).all():
        classes = data.y.long() if data.kind == "classification" else 0
        stratum = classes * len(data.groups) + data.group
        placed = owner >= 0
        owner[held] = owner[placed][peers(stratum[held], stratum[placed], seeds.fold(key, -3))]
    return owner


def _training_only(data: Data) -> Data:
    rows = data.training_rows
    fields: dict[str, Any] = {name: values[rows] for name in PER_SAMPLE if (values := vars(data)[name]) is not None}
    return replace(data, **fields, is_validation=None)


def peers(stratum: Tensor, candidates: Tensor, key: Tensor) -> Tensor:
    """For each sample, the position of a random candidate: of its own stratum, if there is any."""
    draws = seeds.uniforms(key, len(stratum), torch.float64)
    chosen = (draws * len(candidates)).long()
    for each in candidates.unique():
        members = (candidates == each).nonzero()[:, 0]
        chosen[stratum == each] = members[(draws[stratum == each] * len(members)).long()]
    return chosen


def owners_of_test_set(partition: Partition, loaded: Data, seen: Data) -> Tensor | None:
    """The client [T] of each test sample, or -1; None if no client has any. `seen` is from `partition.seen`."""
    # The test set is not transformed client by client, so it would no longer resemble their data.
    if seen.x is not loaded.x or seen.y is not loaded.y or partition.changes_over_rounds:
        return None
    owner = partition.assign_test(loaded)
    if owner is None or len(owner) != len(seen.test_y):  # a user's part may have replaced the test set
        return None
    return owner if (owner >= 0).any() else None
