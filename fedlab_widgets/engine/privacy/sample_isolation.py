"""A sample-level guarantee needs each sample to be used once, and to have no effect on any other sample."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import input_blocks, transformed
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.random.rng import seeded
from ...core.spec.problem import Problem
from ...core.world import seed_of
from ...experiments.privacy_checks import sample_guarantees
from ...parts.partition.base import Partition
from ..build_world import rows_of, split_task
from ..samples.sample_owners import owners_of

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

OUTLIER = 1000   # the factor by which a few samples are changed ...
WATCHED = 256    # ... and the number of others that must not change with them


def isolation_problems(e: Experiment) -> Iterator[Problem]:
    """Why the samples of an experiment cannot be protected one by one, each with its fix. Loads the data."""
    for part in sample_guarantees(e):
        claim, data = f"{part.slot} = {part._title}", rows_of(split_task(e))
        if data.origin is None and not transforms(e.partition):
            return
        key = seeds.keys(e.seed, "partition", 0, 0)
        with seeded(seed_of(key)):
            owner = owners_of(e.partition, data, key)
        if data.origin is not None and (uses := data.origin[owner >= 0].unique(return_counts=True)[1]).max() > 1:
            yield Problem(f"task repeats {int((uses > 1).sum()):,} of its samples, up to {int(uses.max()):,} times, "
                          f"and {claim} accounts for one use of each",
                          "give every sample to one client, once, and use class weights in the loss instead of "
                          "oversampling")
        features_are_public = part.protected_unit == "label"
        if not features_are_public and transforms(e.partition) and _mixes_samples(e.partition, data, owner, key):
            yield Problem(f"partition = {e.partition._title} transforms samples with statistics of other samples, so "
                          f"one sample changes many, and {claim} accounts for one",
                          "transform the features beforehand with public statistics, or choose another partition",
                          "partition")


def transforms(partition: Partition) -> bool:
    """Whether a partition may change the samples that it assigns."""
    return type(partition).seen is not Partition.seen


def _mixes_samples(partition: Partition, data: Data, owner: Tensor, key: Tensor) -> bool:
    """Tried rather than declared, so that a user's partition is checked too."""
    held = (owner >= 0).nonzero()[:, 0]
    changed = held[torch.linspace(0, len(held) - 1, 3).long()]
    others = held[~torch.isin(held, changed)]
    same_client = others[owner[others] == owner[changed[0]]]
    watched = torch.cat([same_client[:WATCHED], others[::len(others) // WATCHED + 1]])

    def seen(factor: int) -> list[Tensor]:
        def scaled(x: Tensor, positions: Tensor) -> Tensor:
            x = x.clone()
            x[torch.isin(positions, changed)] *= factor
            return x

        with seeded(seed_of(key)):
            result = partition.seen(replace(data, x=transformed(data.x, scaled)), owner, key)
        return [*input_blocks(result.x[watched]), result.y[watched]]

    with suppress(BadInput):   # lazily loaded tokens or tuples, whose values no partition can transform
        expected = seen(1)
        return not all(torch.equal(a, b) for factor in (OUTLIER, -OUTLIER)
                       for a, b in zip(seen(factor), expected, strict=True))
    return False
