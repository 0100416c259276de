"""Which client holds each sample, including the validation samples that a task brings and its test samples."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.random import seeds
from ...parts.partition.base import Partition, nested

PER_SAMPLE = ("x", "y", "group", "client", "index", "origin", "ids", "hashes")


def owners_of(partition: Partition, data: Data, key: Tensor) -> Tensor:
    """Like `partition.assign`, but it keeps persons whole, and places a validation set that is given to nobody."""
    if (data.group < 0).any():  # samples without a group are spread like those of all groups
        spread = (torch.arange(len(data.group)) if data.hashes is None else data.hashes) % len(data.groups)
        data = replace(data, group=data.group.where(data.group >= 0, spread))
    owner = _person_by_person(partition, data, key) if assigns_persons(partition, data) else partition.assign(data, key)
    if (held := data.is_validation) is None:
        return owner
    owner = owner.clone()
    if not torch.isin(owner[owner >= 0], owner[~held]).all():  # a small client has drawn nothing to train on
        owner[~held] = partition.assign(_selected(data, data.training_rows), key)
        owner[held] = -1
    if (owner[held] < 0).all():
        classes = data.y.long() if data.kind == "classification" else 0
        stratum = classes * len(data.groups) + data.group
        placed = owner >= 0
        owner[held] = owner[placed][peers(stratum[held], stratum[placed], seeds.fold(key, -3))]
    return owner


def assigns_persons(partition: Partition, data: Data) -> bool:
    """Whether the partition divides the persons of these data, and not their samples."""
    return data.whole_persons and nested(partition)[0]._assigns_persons


def _person_by_person(partition: Partition, data: Data, key: Tensor) -> Tensor:
    """The partition sees one random sample of each person, and the others follow it."""
    assert data.ids is not None
    rows = data.training_rows
    rows = rows[seeds.permutations(seeds.fold(key, -4), len(rows))]
    if data.hashes is not None:  # that order depends on the other persons
        rows = rows[data.group[rows].argsort(stable=True)]
    _, *places = np.unique(data.ids[rows].numpy(), return_index=True, return_inverse=True)
    first, person = map(torch.as_tensor, places)
    owner = torch.full((len(data.y),), -1)
    owner[rows] = partition.assign(_selected(data, rows[first]), key)[person]
    return owner


def _selected(data: Data, rows: Tensor) -> Data:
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
