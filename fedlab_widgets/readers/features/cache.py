"""Features on disk, in blocks that are named after the backbone and the content of their samples.

A block is written whole or not at all, so a killed process loses at most one. Which block a sample is in depends on its
content alone, so another split reuses all blocks, and one more sample mostly changes one.
"""

from __future__ import annotations

import hashlib
import warnings
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import numpy as np
from filelock import FileLock
from safetensors import SafetensorError
from torch import Tensor

from ...core import tensor_file
from ...core.files import write_whole
from ...core.user_code.fingerprint import checksum
from ..cache_folder import cache_folder

FORMAT = 1  # raise it if the same backbone and sample come to give other features
BLOCK = 32  # samples in the average block, at most
TEXT_BLOCK = 512  # texts are quicker, and are batched by length within a block


def blocks_of(backbone: str, digests: Sequence[bytes], is_text: bool) -> dict[str, np.ndarray]:
    """The positions of the samples in each block, by the block's name."""
    bits = (len(digests) // (TEXT_BLOCK if is_text else BLOCK)).bit_length()
    groups = defaultdict(list)
    for position in sorted(range(len(digests)), key=digests.__getitem__):
        groups[int.from_bytes(digests[position][:4]) >> (32 - bits)].append(position)
    blocks = {}
    for positions in groups.values():
        content = b"".join([f"{FORMAT} {backbone}".encode(), *(digests[i] for i in positions)])
        blocks[hashlib.sha256(content).hexdigest()] = np.array(positions)
    return blocks


def path_of(name: str) -> Path:
    return cache_folder() / "features" / f"{name}.safetensors"


def stored(name: str) -> Tensor | None:
    """A block; None if it is missing or damaged."""
    with suppress(OSError, SafetensorError, KeyError):
        tensors, about = tensor_file.read(path_of(name))
        if about["checksum"] == name + checksum(tensors["features"]):
            return tensors["features"].clone()
    return None


def store(name: str, compute: Callable[[], Tensor]) -> Tensor:
    """Compute and write a block, unless another process does that first."""
    path, features = path_of(name), None
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)  # features reveal their samples
        with FileLock(path.with_suffix(".lock")):
            if (features := stored(name)) is None:
                features = compute()
                write_whole(path, tensor_file.pieces({"features": features}, {"checksum": name + checksum(features)}))
    except OSError as error:
        problem = f"features cannot be cached in {path.parent} ({error.strerror})"
        warnings.warn(f"{problem}; free up space, or set FEDLAB_CACHE to another folder", stacklevel=2)
    return compute() if features is None else features


def delete_all() -> int:
    """Delete every block, with any draft and lock, and return their size in bytes."""
    freed = 0
    for file in path_of("").parent.glob("[0-9a-f]" * 64 + ".*"):
        with suppress(FileNotFoundError):  # another process was faster
            freed += file.stat().st_size
            file.unlink()
    return freed
