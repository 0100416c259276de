"""Applies the split of the table of samples to the scanned Datasets."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import torch
from torch import Tensor

from ...readers.samples.splitting import Splitting, drawn_test_set, split
from ...stored import earlier_datasets
from .dataset_contents import Contents

if TYPE_CHECKING:
    from .datasets import Datasets


class Sets(NamedTuple):
    """The positions of each set in the datasets' source.

    Attributes:
        validation: Those of the user's own validation set.
        keys: The "times", "ids" and "hashes" of the training samples and the "test_ids", as far as there are any.
        notes: What the user must be told.
    """

    train: Tensor
    validation: Tensor
    test: Tensor
    keys: dict[str, Tensor]
    notes: tuple[str, ...] = ()


def sets_of(contents: Contents, task: Datasets) -> Sets:
    """The split that the task's fields ask for. Test samples without a group are in no set."""
    sets = _shared_sets(contents, task) if task.shared_split else _earlier_sets(contents, task)
    if task.disjoint_test:
        sets = _without_repetitions(contents, sets)
    own, start = len(contents.positions), contents.validation_start
    drawn, separate = (rows[contents.group[rows] >= 0] for rows in (sets.test, torch.arange(own, start)))
    test_ids = {"test_ids": sets.keys["ids"][drawn]} if "ids" in sets.keys else {}
    return sets._replace(
        validation=torch.cat([sets.validation, torch.arange(start, len(contents.source))]),
        test=torch.cat([drawn, separate]),
        keys={name: values[sets.train] for name, values in sets.keys.items()} | test_ids,
    )


def _shared_sets(contents: Contents, task: Datasets) -> Sets:
    request, samples = contents.request, contents.samples
    by_own_hash = task._has_own_hashes
    if by_own_hash:
        samples = replace(samples, hash=contents.hashes)
    if request.test is not None:
        samples = replace(samples, is_test=np.zeros(len(samples), dtype=bool))
    splitting = Splitting(task.test_share, 0, request.split_by_time, request.split_by_id, by_own_hash=by_own_hash)
    parts = split(samples, splitting)
    is_test = parts.samples.is_test
    if is_test is None:
        is_test = drawn_test_set(len(parts.samples), task.test_share, parts.samples.target, parts.samples.client)

    used = torch.from_numpy(parts.used)
    rows, keys = used.nonzero()[:, 0], parts.samples.keys
    if by_own_hash:
        keys |= {"hashes": parts.samples.columns["hash"].view(np.int64)}
    of_all = {name: torch.zeros(len(used), dtype=torch.int64) for name in keys}
    for name, values in keys.items():
        of_all[name][rows] = torch.from_numpy(values)
    return Sets(rows[~is_test], (~used).nonzero()[:, 0], rows[is_test], of_all, parts.samples.notes)


def _earlier_sets(contents: Contents, task: Datasets) -> Sets:
    rows = torch.arange(len(contents.positions))
    is_test = torch.zeros_like(rows, dtype=torch.bool)
    if contents.request.test is None:
        client = torch.zeros_like(rows) if contents.client is None else contents.client
        classes = contents.y if task.stratified and task.kind == "classification" else None
        is_test = earlier_datasets.drawn_test_set(client, task.test_share, contents.keys, classes)
    keys = contents.keys if contents.request.validation is None else {}
    return Sets(rows[~is_test], rows[:0], rows[is_test], keys)


def _without_repetitions(contents: Contents, sets: Sets) -> Sets:
    """A sample is tested if its first occurrence was drawn, and no repetition of it is then trained on."""
    origin = contents.origin[: len(contents.positions)]
    rows = torch.arange(len(origin))
    is_test = torch.isin(rows, sets.test) & (origin == rows)
    if contents.client is not None:  # every client keeps something to train on
        emptied = ~torch.isin(contents.client, contents.client[~is_test[origin]])
        is_test[origin[emptied]] = False
    is_trained = ~is_test[origin] & ~torch.isin(rows, sets.validation)
    return sets._replace(train=rows[is_trained], test=rows[is_test])
