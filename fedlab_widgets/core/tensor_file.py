"""Tensors in a file of the safetensors format, written and read piece by piece: nothing is in memory twice."""

from __future__ import annotations

import hashlib
import json
import math
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO

import torch
from safetensors import safe_open
from torch import Tensor

KINDS = {torch.float64: "F64", torch.int64: "I64", torch.float32: "F32", torch.int32: "I32", torch.float16: "F16",
         torch.bfloat16: "BF16", torch.int16: "I16", torch.uint8: "U8", torch.int8: "I8", torch.bool: "BOOL",
         torch.uint16: "U16", torch.uint32: "U32", torch.uint64: "U64", torch.complex64: "C64"}
DTYPES = {kind: dtype for dtype, kind in KINDS.items()}
PIECE = 2**23   # bytes that are read at a time


@dataclass(frozen=True)
class LazyTensor:
    """A tensor that may not fit in memory. A slice of its first dimension is loaded by `read(start, stop)`."""

    shape: tuple[int, ...]
    dtype: torch.dtype
    read: Callable[[int, int], Tensor]

    def __getitem__(self, span: slice) -> Tensor:
        return self.read(*span.indices(self.shape[0] if self.shape else 1)[:2])


Stored = Tensor | LazyTensor


def loaded(tensor: Stored) -> Tensor:
    """A copy in memory."""
    return tensor.clone() if isinstance(tensor, Tensor) else tensor[:].view(tensor.shape)


def spans(tensor: Stored) -> list[slice]:
    """Slices of the first dimension, each of at most `PIECE` bytes or of one entry."""
    count, *rest = tensor.shape or (1,)
    width = math.prod(rest) * tensor.dtype.itemsize
    step = max(1, PIECE // width if width else count)
    return [slice(at, at + step) for at in range(0, count, step)]


def stream(tensor: Stored) -> Iterator[memoryview]:
    """The bytes of a tensor on any device, in pieces."""
    for piece in [tensor] if isinstance(tensor, Tensor) else (tensor[span] for span in spans(tensor)):
        yield bytes_of(piece.cpu().contiguous())


def bytes_of(tensor: Tensor) -> memoryview:
    """The numbers of a contiguous tensor on the CPU as they lie in memory; nothing is copied.

    >>> bytes(bytes_of(torch.tensor([1.0])))
    b'\\x00\\x00\\x80?'
    """
    flat = tensor.reshape(())[None] if tensor.numel() == 1 else tensor.reshape(-1)   # one element may have any stride
    return memoryview(flat.view(torch.uint8).numpy())


def digest(tensors: Mapping[str, Stored], note: str = "") -> str:
    """A checksum of the tensors' names, shapes, types and values, and of a text about them."""
    found = hashlib.blake2b(note.encode(), digest_size=16)
    for name, t in sorted(tensors.items()):
        found.update(f"{name}{tuple(t.shape)}{t.dtype}".encode())
        for piece in stream(t):
            found.update(piece)
    return found.hexdigest()


def pieces(tensors: Mapping[str, Stored], about: dict[str, str]) -> Iterator[bytes | memoryview]:
    """What a file of tensors [..] and notes about them consists of, in order."""
    due = sorted(tensors, key=lambda name: (-tensors[name].dtype.itemsize, name))   # so that each lies aligned
    header, at = {"__metadata__": about}, 0
    for name in due:
        t = tensors[name]
        end = at + math.prod(t.shape) * t.dtype.itemsize
        header[name], at = {"dtype": KINDS[t.dtype], "shape": list(t.shape), "data_offsets": [at, end]}, end
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    yield len(text).to_bytes(8, "little")
    yield text
    yield from (piece for name in due for piece in stream(tensors[name]))


def read_into(out: Tensor, file: BinaryIO, offset: int) -> Tensor:
    """Fill a contiguous CPU tensor from a file. Raises ValueError if the file ends early."""
    file.seek(offset)
    rest = bytes_of(out)
    while len(rest):   # one read gives 2 GB at most
        if not (count := file.readinto(rest)):   # type: ignore[attr-defined]
            raise ValueError("the file ends early")
        rest = rest[count:]
    return out


def index(file: BinaryIO) -> tuple[dict[str, LazyTensor], dict[str, str]]:
    """The tensors and notes of an open file. It is not mapped, because a map counts towards limits on memory.
    Raises ValueError, LookupError or TypeError if it is damaged."""
    def lazy(entry: dict[str, Any]) -> LazyTensor:
        shape, dtype, (first, end) = torch.Size(entry["shape"]), DTYPES[entry["dtype"]], entry["data_offsets"]
        if min([first, size - end, *shape]) < 0 or end - first != math.prod(shape) * dtype.itemsize:
            raise ValueError("a tensor does not fit the file")
        return LazyTensor(shape, dtype, lambda start, stop: read_into(
            torch.empty(stop - start, *shape[1:], dtype=dtype, device="cpu"), file,
            8 + length + first + start * shape[1:].numel() * dtype.itemsize))

    length = int.from_bytes(file.read(8), "little")
    if (size := os.fstat(file.fileno()).st_size - 8 - length) < 0 or length > 10**8:   # the format's own limit
        raise ValueError("its header is invalid")
    header = dict(json.loads(file.read(length)))
    about = dict(header.pop("__metadata__", None) or {})
    return {name: lazy(header[name]) for name in sorted(header)}, about


def read(path: Path) -> tuple[dict[str, Tensor], dict[str, str]]:
    """The tensors and the notes of such a file. The tensors are views of it: clone what is to be kept.

    Raises SafetensorError for a file that is none, OSError for one that cannot be read.
    """
    path.open("rb").close()   # an error of this one names its cause
    with safe_open(path, "pt") as file:
        return {name: file.get_tensor(name) for name in file.keys()}, file.metadata() or {}   # noqa: SIM118
