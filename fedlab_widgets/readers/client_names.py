"""Where a task keeps its clients' names: a few in its spec, which people read, and more beside its samples."""

from __future__ import annotations

import json
from collections.abc import Mapping

import numpy as np

MAX_IN_SPEC = 1000
CLIENT_NAMES = "client_names"  # among a task's arrays. Its fingerprint covers the names in another way


def meaningful_names(names: tuple[str, ...]) -> tuple[str, ...]:
    """The names, unless they only repeat the clients' IDs."""
    return () if names == tuple(map(str, range(len(names)))) else names


def names_for_spec(names: tuple[str, ...]) -> tuple[str, ...]:
    return meaningful_names(names) if len(names) <= MAX_IN_SPEC else ()


def names_as_arrays(names: tuple[str, ...]) -> dict[str, np.ndarray]:
    """The names that are too many for a spec, as an entry of the task's arrays."""
    if names_for_spec(names) == meaningful_names(names):
        return {}
    return {CLIENT_NAMES: np.frombuffer(json.dumps(names).encode(), dtype=np.uint8).copy()}


def names_in_arrays(arrays: Mapping[str, np.ndarray]) -> tuple[str, ...]:
    return tuple(json.loads(arrays[CLIENT_NAMES].tobytes())) if CLIENT_NAMES in arrays else ()
