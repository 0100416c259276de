"""All of a task's datasets under one range of indices: what `LazyInputs` reads from."""

from __future__ import annotations

import math
import threading
from bisect import bisect_right
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.model_io import Inputs, map_tensors
from .batch_format import BatchFormat, Collate
from .dataset_reader import Reader

# Datasets are written for worker processes, not threads: they share file handles and buffers.
_READING = threading.RLock()


class DatasetSource:
    """Implements `lazy_inputs.Source`. The scan sets the format, the sample shape and the batch size."""

    format: BatchFormat
    ignores_padding = False

    def __init__(self, readers: Sequence[Reader]):
        self.readers, self.starts = readers, np.cumsum([0, *map(len, readers)])
        self._bounds: list[int] = self.starts.tolist()
        self.default_collate = Collate()
        self.sample_shape: tuple[int, ...] = ()
        self.shared_random, self.batch_size = False, 2
        self.workers = max((reader.workers for reader in readers), default=0)

    def __len__(self) -> int:
        return int(self.starts[-1])

    def use(self, format: BatchFormat, ignore_index: int) -> None:
        """Set the format, once a first batch has shown it."""
        self.format, self.default_collate = format, Collate(format.target, ignore_index)
        for reader in self.readers:   # a mask is an image too, but keeps its values
            reader.images = [key for key in reader.images if key in format.inputs]

    def read(self, indices: np.ndarray) -> tuple[Tensor | Inputs, Tensor]:
        x, y = self.format.split(self.batch(indices))
        reader = self.readers[bisect_right(self._bounds, int(indices[0])) - 1]
        if reader.collate:   # it may return the dataset's own tensors
            x, y = map_tensors(torch.clone, x), y.clone()
        return x, y

    def batch(self, indices: np.ndarray) -> Any:
        """The collated samples, with all their fields."""
        runs = self._runs(indices)
        reader, rows = runs[0]
        if len(runs) == 1 and reader.tensors:
            at = torch.from_numpy(reader.indices[rows])
            return [tensor.detach().index_select(0, at.to(tensor.device)) for tensor in reader.tensors]
        with _READING:
            samples = reader.samples(rows) if len(runs) == 1 else [s for one, its in runs for s in one.samples(its)]
            batch = (reader.collate or self.default_collate)(samples)
        return [batch] if isinstance(batch, Tensor) else batch

    def original(self, index: int) -> Any:
        """The PIL image or the text that a sample's inputs stand for."""
        ((reader, rows),) = self._runs(np.array([index]))
        with _READING:
            return reader.original(rows[0], self.format.inputs[0])

    def as_batch(self, x: Any, y: Tensor) -> Any:
        return self.format.join(x, y)

    def batches(self, indices: np.ndarray, device: torch.device | None = None) -> list[np.ndarray]:
        """Positions in `indices`, in order, in batches of about equal size that share a collate function."""
        if not len(indices):
            return []
        which = self.starts.searchsorted(indices, "right") - 1
        changes = [i + 1 for i in np.flatnonzero(np.diff(which))
                   if self.readers[which[i]].collate is not self.readers[which[i + 1]].collate]
        return [batch for run in np.split(np.arange(len(indices)), changes) for batch in np.array_split(
            run, math.ceil(len(run) / (self.readers[which[run[0]]].batch_size or self.batch_size)))]

    def _runs(self, indices: np.ndarray) -> list[tuple[Reader, np.ndarray]]:
        """Consecutive indices of the same reader, as that reader's own."""
        values = indices.tolist()
        first = bisect_right(self._bounds, min(values)) - 1
        if max(values) < self._bounds[first + 1]:   # every training batch
            return [(self.readers[first], indices - self._bounds[first])]
        which = self.starts.searchsorted(indices, "right") - 1
        rows = indices - self.starts[which]
        cuts = [0, *((which[1:] != which[:-1]).nonzero()[0] + 1).tolist(), len(rows)]
        return [(self.readers[which[a]], rows[a:b]) for a, b in zip(cuts, cuts[1:], strict=False)]
