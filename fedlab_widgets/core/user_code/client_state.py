"""The state and messages of the user's code: nested containers of tensors, handled without pickle."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import numpy as np
import safetensors.torch
import torch
from torch import Tensor

from ..client_table import BLOCK, ClientTable, SpillFile, held_bytes
from ..data.device_copies import download, upload, wait_for
from ..errors import BadInput
from ..tensor_file import DTYPES, KINDS, LazyTensor, bytes_of, pieces

HEADER = 16   # two little-endian int64: the lengths of the JSON structure and of the safetensors data after it
SERVER_STATE = "server state"   # the shared entry that holds `server.state`
SEQUENCES = {"list": list, "tuple": tuple, "set": set}


class BytesTable(ClientTable):
    """A table of byte strings of any length, one per client, padded with zeros when several are read.

    Those above the memory limit of `ClientTable` go to a file. Its slots have powers of two as sizes and are reused,
    so rewriting does not grow it.
    """

    def __init__(self, clients: int):
        super().__init__(clients, torch.zeros(HEADER, dtype=torch.uint8))
        self._rows: dict[int, Tensor | range] = {}   # the bytes, or their positions in the file
        self._free: dict[int, list[int]] = {}        # offsets of unused slots, by the logarithm of their size
        self._spill, self._end, self._room = SpillFile(), 0, held_bytes(torch.device("cpu"))

    def gather(self, ids: Tensor, width: int = HEADER) -> Tensor:
        rows = [self._rows.get(i, self.fill) for i in ids.tolist()]
        if len(rows) == 1 and isinstance(rows[0], Tensor) and len(rows[0]) >= width:
            return rows[0][None]   # rows are replaced, never changed
        out = self.fill.new_zeros(len(rows), max([width, *map(len, rows)]))
        for i, row in enumerate(rows):
            if isinstance(row, range):
                self._spill.read(row.start, out[i, :len(row)])
            else:
                out[i, :len(row)] = row
        return out

    def scatter(self, ids: Tensor, rows: Tensor) -> None:
        rows = rows.cpu()
        super().scatter(ids, rows[:, :HEADER])
        for i, row in zip(ids.tolist(), rows, strict=True):
            old = self._rows.pop(i, ())
            if isinstance(old, range):
                self._free.setdefault(len(old).bit_length(), []).append(old.start)
            else:
                self._room += len(old)
            self._rows[i] = self._store(row[:HEADER + sum(_lengths(row))])
        while self.block_size > 1 and self.block_size * rows.shape[1] > 2 * BLOCK:
            self.block_size //= 2
            self.saved_blocks.clear()

    def _store(self, row: Tensor) -> Tensor | range:
        if (size := len(row)) <= self._room:
            self._room -= size
            return row.clone()
        if free := self._free.get(size.bit_length()):
            offset = free.pop()
        else:
            offset, self._end = self._end, self._end + 2**size.bit_length()
        self._spill.write(offset, row)
        return range(offset, offset + size)

    def blank(self) -> BytesTable:
        return BytesTable(len(self.place))

    def stored(self) -> LazyTensor:
        width = max(map(len, self._rows.values()), default=HEADER)
        return LazyTensor((len(self.ids), width), torch.uint8, lambda at, end: self.gather(self.ids[at:end], width))


class Packet(NamedTuple):
    """A nested value taken apart: its structure for JSON, its tensors by key, and its size in bytes when it is sent."""

    structure: Any
    tensors: dict[str, Tensor]
    size: int

    @classmethod
    def of(cls, value: Any, name: str, copy: bool = True) -> Packet:
        """Raises BadInput for anything but tensors, arrays, numbers (8 bytes each), strings and containers of them.

        >>> Packet.of({"w": torch.ones(3), "steps": 2}, "message").size
        20
        """
        packer = _Packer(copy)
        structure = packer.describe(value, name)
        return cls(structure, packer.tensors, packer.size)

    def opened(self, device: torch.device, copy: bool = True) -> Any:
        """The value, with all its tensors on `device`."""
        def leaf(kind: str, key: str) -> Any:
            tensor = self.tensors[key]
            return tensor.to("cpu", copy=copy).numpy() if kind == "array" else tensor.to(device, copy=copy)

        return _build(self.structure, leaf)


class _Packer:
    """Collects the tensors and the size of a value while `describe` returns its structure.

    A recursive closure would refer to itself, and keep the tensors until the next garbage collection.
    """

    def __init__(self, copy: bool):
        self.copy, self.tensors, self.size = copy, dict[str, Tensor](), 0

    def describe(self, value: Any, path: str, counted: bool = True) -> Any:
        if isinstance(value, Tensor) and value.layout == torch.strided or (
                isinstance(value, np.ndarray) and value.dtype.kind in "biuf"):
            tensor = value.detach() if isinstance(value, Tensor) else torch.from_numpy(value.copy())
            self.tensors[key := str(len(self.tensors))] = tensor.clone() if self.copy else tensor
            self.size += tensor.nbytes
            return ["array" if isinstance(value, np.ndarray) else "cpu" if tensor.is_cpu else "device", key]
        if isinstance(value, np.generic):
            value = value.item()
        if value is None or isinstance(value, (bool, int, float, str)):
            if counted and value is not None:
                self.size += len(value.encode(errors="replace")) if isinstance(value, str) else 8
            return value
        if isinstance(value, Mapping):   # names are known to both sides, but other keys are data
            return ["dict", [[self.describe(k, path, not isinstance(k, str)), self.describe(item, f"{path}[{k!r}]")]
                             for k, item in value.items()]]
        for kind, container in SEQUENCES.items():
            if isinstance(value, (list, tuple, set)) and isinstance(value, container):
                return [kind, [self.describe(item, f"{path}[{i}]") for i, item in enumerate(value)]]
        kind = "sparse tensor" if isinstance(value, Tensor) else type(value).__name__
        raise BadInput(f"{path} is a {kind}, which cannot be sent or saved in a checkpoint; use dense tensors, "
                       "arrays, numbers, strings, or lists and dicts of them (for a model or optimizer, its "
                       "state_dict())")


def encode(state: Mapping[Any, Any], name: str = "client.state") -> Tensor:
    """Serialise nested containers of tensors, arrays, numbers and strings. Raises BadInput for anything else.

    >>> decode(encode({"seen": (1, torch.ones(1))}), torch.device("cpu"))
    {'seen': (1, tensor([1.]))}
    """
    described, tensors, _ = Packet.of(state, name, copy=False)
    structure = json.dumps(described).encode()
    copies = download(tensors)
    for device in {tensor.device for tensor in tensors.values()}:
        wait_for(device)
    direct = all(tensor.dtype in KINDS and tensor.numel() for tensor in copies.values())   # the library copies thrice
    copies = {key: t.resolve_conj() if direct and t.numel() > 1 else t.clone(memory_format=torch.contiguous_format)
              for key, t in copies.items()}
    data = [*(copies and pieces(copies, {}))] if direct else [safetensors.torch.save(copies)]
    header = np.array([len(structure), sum(map(len, data))], "<i8").tobytes()
    return torch.frombuffer(bytearray().join([header, structure, *data]), dtype=torch.uint8)


def decode(row: Tensor, device: torch.device) -> dict[Any, Any]:
    """The inverse of `encode`. Tensors that were on an accelerator are moved to `device`; zeros decode to {}."""
    if not len(row := row.cpu()):
        return {}
    (structure, data), content = _lengths(row), bytes_of(row)[HEADER:]
    tensors = _tensors_in(content[structure:structure + data]) if data else {}

    def leaf(kind: str, key: str) -> Any:
        if kind == "device":
            return upload(tensors[key], device)
        return tensors[key].numpy() if kind == "array" else tensors[key]

    return _build(json.loads(bytes(content[:structure])), leaf) if structure else {}


def _tensors_in(data: memoryview) -> dict[str, Tensor]:
    end = 8 + int.from_bytes(data[:8], "little")
    entries = json.loads(bytes(data[8:end]))
    if entries.pop("__metadata__", None) is None:   # the library wrote it, so it may have any type
        return safetensors.torch.load(bytes(data))
    found = {key: torch.empty(e["shape"], dtype=DTYPES[e["dtype"]], device="cpu") for key, e in entries.items()}
    for key, tensor in found.items():
        bytes_of(tensor)[:] = data[end:][slice(*entries[key]["data_offsets"])]
    return found


def _build(node: Any, leaf: Callable[[str, str], Any]) -> Any:
    if not isinstance(node, list):
        return node
    kind, items = node
    if kind == "dict":
        return {_build(key, leaf): _build(item, leaf) for key, item in items}
    if kind in SEQUENCES:
        return SEQUENCES[kind](_build(item, leaf) for item in items)
    return leaf(kind, items)


def _lengths(row: Tensor) -> list[int]:
    return np.frombuffer(row[:HEADER].numpy().tobytes(), "<i8").tolist()
