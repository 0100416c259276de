"""Checksums of a run's held-out samples, by which a comparison tells whether two runs were scored on the same ones."""

from __future__ import annotations

import zlib
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import LazyInputs
from ..metrics.scoring import Samples
from ..plan import Plan

Signature = dict[str, Any]

MAX_SAMPLES = 256  # whose inputs are read
MAX_FEATURES = 4096
KEPT_FEATURES = 8


def held_out_signatures(plan: Plan) -> dict[str, Signature]:
    """The signatures of the test set and of the evaluation clients' validation samples; none for real sites."""
    world = plan.world
    if plan.experiment.task.at_sites:
        return {}
    validation = Samples.held_out(world, plan.panel)
    validation = validation._replace(rows=validation.rows[validation.original_order(world.shards)])
    return {"test": _signature(Samples.test_set(world), world.data), "validation": _signature(validation, world.data)}


def same_samples(first: Signature, second: Signature) -> bool:
    """Whether two signatures are of the same samples, even if features were rescaled, added or left out.

    Targets alone would not tell: every stratified split of a table that is sorted by class has the same ones.
    """
    if first["targets"] != second["targets"]:
        return False
    features = set(first["features"]), set(second["features"])
    return not all(features) or not features[0].isdisjoint(features[1])


def _signature(samples: Samples, data: Data) -> Signature:
    if not len(samples.rows):
        return {"targets": "", "features": []}
    stride = -(-len(samples.rows) // MAX_SAMPLES)
    some = samples.rows[::stride]
    targets = _selected(samples.y, samples.rows if samples.y.dim() == 1 else some)
    if samples.y.is_floating_point():
        # In the user's units, because private training scales the targets differently.
        checksum = f"{(targets.std(0) * (data.target_std or 1)).mean():.3g}"
    else:
        checksum = _checksum(targets)
    features = _feature_checksums(samples.x, some)
    return {"targets": f"{len(samples.rows)}:{checksum}", "features": features[:KEPT_FEATURES]}


def _feature_checksums(x: Tensor | LazyInputs, rows: Tensor) -> list[str]:
    """For each feature, a checksum of where they rise from one sample to the next, which no scaling changes."""
    if isinstance(x, LazyInputs):  # loading them would run the user's augmentation
        return [_checksum(x[rows].indices)]
    rises = np.diff(_selected(x, rows), axis=0) > 0
    varying = rises[:, rises.sum(0) > len(rows) / 8]
    return sorted({_checksum(feature) for feature in varying.T})


def _selected(values: Tensor, rows: Tensor) -> np.ndarray:
    """The samples `rows` as a matrix on the host."""
    matrix = values[rows.to(values.device)].reshape(len(rows), -1)
    stride = matrix.shape[1] // MAX_FEATURES + 1
    return matrix[:, ::stride].cpu().to(torch.float64).numpy()


def _checksum(values: np.ndarray) -> str:
    return f"{zlib.crc32(values.tobytes()):08x}"
