"""The `client.state` dict of a training function, stored as bytes without pickle."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import numpy as np
import safetensors.torch
import torch
from torch import Tensor
from torch.nn.utils.rnn import pad_sequence

from ..client_table import Table
from ..data.device_copies import download, upload, wait_for
from ..errors import BadInput

HEADER = 16   # two little-endian int64: the lengths of the JSON structure and of the safetensors data after it
SEQUENCES = {"list": list, "tuple": tuple, "set": set}


class BytesTable(Table):
    """A table of byte strings of any length, one per client, padded with zeros when several are read."""

    def __init__(self, clients: int):
        super().__init__(clients, torch.zeros(HEADER, dtype=torch.uint8))
        self._rows: dict[int, Tensor] = {}

    def gather(self, ids: Tensor) -> Tensor:
        return pad_sequence([self.fill, *(self._rows.get(i, self.fill) for i in ids.tolist())], batch_first=True)[1:]

    def scatter(self, ids: Tensor, rows: Tensor) -> None:
        rows = rows.cpu()
        super().scatter(ids, rows[:, :HEADER])
        for i, row in zip(ids.tolist(), rows, strict=True):
            self._rows[i] = row[:HEADER + sum(_lengths(row))].clone()

    @property
    def touched(self) -> Tensor:
        return self.gather(self.ids)

    def restored(self, ids: Tensor, rows: Tensor) -> BytesTable:
        """A new table with the contents of a checkpoint."""
        table = BytesTable(len(self.place))
        table.scatter(ids, rows)
        return table


def encode(state: Mapping[Any, Any]) -> Tensor:
    """Serialise nested containers of tensors, arrays, numbers and strings. Raises BadInput for anything else.

    >>> decode(encode({"seen": (1, torch.ones(1))}), torch.device("cpu"))
    {'seen': (1, tensor([1.]))}
    """
    tensors: dict[str, Tensor] = {}

    def describe(value: Any, path: str) -> Any:
        if isinstance(value, np.generic):
            value = value.item()
        if value is None or isinstance(value, (bool, int, float, str)):
            return value
        if isinstance(value, Tensor) or isinstance(value, np.ndarray) and value.dtype.kind in "biuf":
            tensor = value.detach() if isinstance(value, Tensor) else torch.from_numpy(value.copy())
            tensors[key := str(len(tensors))] = tensor
            return ["array" if isinstance(value, np.ndarray) else "cpu" if tensor.is_cpu else "device", key]
        if isinstance(value, Mapping):
            return ["dict", [[describe(k, path), describe(item, f"{path}[{k!r}]")] for k, item in value.items()]]
        for name, kind in SEQUENCES.items():
            if isinstance(value, (list, tuple, set)) and isinstance(value, kind):
                return [name, [describe(item, f"{path}[{i}]") for i, item in enumerate(value)]]
        raise BadInput(f"{path} is a {type(value).__name__}, which cannot be saved in a checkpoint; store tensors, "
                       "arrays, numbers, strings, or lists and dicts of them (for a model or optimizer, its "
                       "state_dict())")

    structure = json.dumps(describe(state, "client.state")).encode()
    copies = download(tensors)
    for device in {tensor.device for tensor in tensors.values()}:
        wait_for(device)
    copies = {key: tensor.clone(memory_format=torch.contiguous_format) for key, tensor in copies.items()}
    data = safetensors.torch.save(copies) if copies else b""
    header = np.array([len(structure), len(data)], "<i8").tobytes()
    return torch.frombuffer(bytearray().join([header, structure, data]), dtype=torch.uint8)


def decode(row: Tensor, device: torch.device) -> dict[Any, Any]:
    """The inverse of `encode`. Tensors that were on an accelerator are moved to `device`; zeros decode to {}."""
    row = row.cpu()
    (structure, data), content = _lengths(row), row[HEADER:].numpy().tobytes()
    tensors = safetensors.torch.load(content[structure:structure + data]) if data else {}

    def build(node: Any) -> Any:
        if not isinstance(node, list):
            return node
        kind, items = node
        if kind == "dict":
            return {build(key): build(item) for key, item in items}
        if kind in SEQUENCES:
            return SEQUENCES[kind](map(build, items))
        if kind == "device":
            return upload(tensors[items], device)
        return tensors[items].numpy() if kind == "array" else tensors[items]

    return build(json.loads(content[:structure])) if structure else {}


def _lengths(row: Tensor) -> list[int]:
    return np.frombuffer(row[:HEADER].numpy().tobytes(), "<i8").tolist()
