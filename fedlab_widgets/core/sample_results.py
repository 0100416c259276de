"""The result of a run's final model on each held-out sample, and the compact JSON in which an event holds it."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Mapping
from typing import Any

import numpy as np

from .federation_format import DAMAGED

Columns = dict[str, np.ndarray]  # by name, one value for each sample

MAX_SAMPLES = 200_000  # of a set; with more, sampling error is negligible even without pairing
# `score` is the primary metric of a single sample, where that is no function of the other columns.
# `person` is the position of the first sample with the same ID, which discloses neither the IDs nor their order.
DTYPES = {"target": "<u2", "prediction": "<u2", "group": "<u2", "client": "<u4", "loss": "<f4", "score": "<f4"}
DTYPES["person"] = "<u4"
DROPPED_BITS = 14  # of a float's 23: three significant digits remain, which halves its size


def pack_columns(columns: Mapping[str, np.ndarray]) -> dict[str, str]:
    """Each column as compressed text.

    >>> unpack_columns(pack_columns({"loss": np.array([0.5, 100.01])}))["loss"].tolist()
    [0.5, 100.0]
    """
    return {name: _packed(np.asarray(values, DTYPES[name])) for name, values in columns.items()}


def unpack_columns(packed: Any) -> Columns:
    """The inverse of `pack_columns`; empty if the record is missing or malformed."""
    try:
        columns = {name: _unpacked(packed[name], np.dtype(DTYPES[name])) for name in packed}
    except DAMAGED:
        return {}
    return columns if len({len(values) for values in columns.values()}) == 1 else {}


def _packed(values: np.ndarray) -> str:
    if values.dtype.kind == "f":
        half = 1 << DROPPED_BITS - 1
        values = (values.view("<u4") + half) >> DROPPED_BITS << DROPPED_BITS
    planes = values.view(np.uint8).reshape(len(values), values.itemsize).T  # high bytes repeat
    return base64.b64encode(zlib.compress(planes.tobytes(), 1)).decode()


def _unpacked(text: str, dtype: np.dtype) -> np.ndarray:
    raw = zlib.decompressobj().decompress(base64.b64decode(text), dtype.itemsize * MAX_SAMPLES)
    return np.frombuffer(raw, np.uint8).reshape(dtype.itemsize, -1).T.copy().view(dtype)[:, 0]
