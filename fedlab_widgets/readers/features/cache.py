"""Features on disk, in blocks that are named after the backbone and the content of their samples.

A block is written whole or not at all, so a killed process loses at most one. Which block a sample is in depends on its
content alone, so another split reuses all blocks. Once samples are added or removed, an index finds each in its block.
"""

from __future__ import annotations

import hashlib
import warnings
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache, partial
from pathlib import Path

import numpy as np
import torch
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
    return {
        _block_name(backbone, [digests[i] for i in positions]): np.array(positions) for positions in groups.values()
    }


def _block_name(backbone: str, digests: Sequence[bytes]) -> str:
    return hashlib.sha256(b"".join([f"{FORMAT} {backbone}".encode(), *digests])).hexdigest()


class SampleCache:
    """The features on disk of one backbone, found by their samples' digests."""

    def __init__(self, backbone: str) -> None:
        self._backbone = backbone
        self._suffix = f".{_block_name(backbone, ())[:16]}"  # of the file beside each block that lists its samples
        self._block = lru_cache(maxsize=8)(stored)

    def count_missing(self, digests: Sequence[bytes]) -> int:
        return sum(digest not in self._index for digest in digests)

    def features(self, digests: Sequence[bytes], compute: Callable[[np.ndarray], Tensor], is_written: bool) -> Tensor:
        """The features of some samples.

        Args:
            digests: Those of the samples.
            compute: Gives the features at the positions among them that are not on disk.
            is_written: Whether those are stored.
        """
        if (whole := stored(_block_name(self._backbone, digests))) is not None:
            return whole
        rows = [self._stored_row(digest) for digest in digests]
        missing = np.flatnonzero([row is None for row in rows])
        if len(missing):
            new = [digests[i] for i in missing.tolist()]
            computed = self._store(new, partial(compute, missing)) if is_written else compute(missing)
            for position, row in zip(missing, computed, strict=True):
                rows[position] = row
        return torch.stack([row for row in rows if row is not None])

    @cached_property
    def _index(self) -> dict[bytes, tuple[str, int]]:
        """The block and row of each sample. A list is trusted only if it gives its block's name."""
        index: dict[bytes, tuple[str, int]] = {}
        for file in sorted(path_of("").parent.glob(f"*{self._suffix}")):
            with suppress(OSError, ValueError):
                digests = [*map(bytes.fromhex, file.read_text("ascii").split())]
                if _block_name(self._backbone, digests) == file.stem and path_of(file.stem).is_file():
                    index |= {digest: (file.stem, row) for row, digest in enumerate(digests)}
        return index

    def _stored_row(self, digest: bytes) -> Tensor | None:
        name, row = self._index.get(digest, ("", 0))
        block = self._block(name) if name else None
        return None if block is None else block[row]

    def _store(self, digests: Sequence[bytes], compute: Callable[[], Tensor]) -> Tensor:
        name = _block_name(self._backbone, digests)
        features = store(name, compute)
        with suppress(OSError):  # `store` has warned of it
            write_whole(path_of(name).with_suffix(self._suffix), ["\n".join(map(bytes.hex, digests)).encode()])
        return features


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
    """Delete every block, with its list of samples and any draft and lock, and return their size in bytes."""
    freed = 0
    for file in path_of("").parent.glob("[0-9a-f]" * 64 + ".*"):
        with suppress(FileNotFoundError):  # another process was faster
            freed += file.stat().st_size
            file.unlink()
    return freed
