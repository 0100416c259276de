"""The rows of a task as they were read, kept for the next split. A run works on a copy that is sorted by client."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import torch

from ...core.data.client_data import Data


class KeptRows:
    """Rows that can be packed while nobody needs them: a table of categories is mostly zeros."""

    def __init__(self, data: Data):
        self._data = data
        self._packed: tuple[torch.Size, np.ndarray, np.ndarray] | None = None

    def pack(self) -> None:
        x = self._data.x
        if self._packed is None and torch.is_tensor(x) and x.dim() == 2 and x.is_cpu and x.dtype == torch.float32:
            bits = x.detach().numpy().view(np.int32)   # so that -0.0 comes back, too
            if np.count_nonzero(there := bits != 0) < bits.size / 4:
                self._packed = x.shape, np.packbits(there), bits[there]
                self._data = replace(self._data, x=x.new_empty(0))

    def get(self) -> Data:
        if self._packed is not None:
            shape, there, bits = self._packed
            x = torch.zeros(shape.numel(), dtype=torch.float32, device="cpu")
            x.numpy().view(np.int32)[np.unpackbits(there, count=len(x)).view(bool)] = bits
            self._data, self._packed = replace(self._data, x=x.view(shape)), None
        return self._data
