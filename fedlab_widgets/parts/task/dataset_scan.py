"""One seeded pass over a task's datasets, for labels, shapes and a fingerprint. Inputs are not kept."""

from __future__ import annotations

import hashlib
import math
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import pairwise
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.model_io import tensors_in
from ...core.data.targets import evaluation_batch
from ...core.errors import BadInput
from ...core.machine import processors
from ...core.random import turns
from ...core.random.rng import seeded
from ...core.user_code.fingerprint import checksum, fingerprint
from ...core.watched import watched
from ...readers.samples.sample_table import gaps_in
from ...readers.torch_data.batch_format import BatchFormat, fields_of, key_in
from ...readers.torch_data.dataset_reader import is_hugging_face
from ...readers.torch_data.dataset_source import DatasetSource
from ...readers.torch_data.originals import are_pixels
from ...readers.user_arrays import as_array

MAX_TARGETS = 2**24   # values of vector targets that are kept
SPOT_CHECKS = 32
HELD_OUT = ("test", "validation")   # the names of their readers, in the order in which they follow the training data


class Scan:
    """What the pass found. `columns` maps "group" or "client" to a field; their values are collected in `collected`."""

    def __init__(self, source: DatasetSource, inputs: Any, target: Any, columns: dict[str, Any], ignore_index: int):
        self.source, self.ignore_index = source, ignore_index
        self.targets: list[np.ndarray] | None = []
        self.collected: dict[str, list[np.ndarray]] = {name: [] for name in columns}
        self.held_out_clients: dict[str, list[Any]] = {name: [] for name in HELD_OUT}
        self.lowest, self.highest, self.binary, self.ignored = math.inf, -math.inf, True, False
        self.dtype: torch.dtype | None = None   # None for strings
        self.bytes, self.are_pixels, self.has_nan = 0, True, False
        self.gaps = np.zeros(len(source), dtype=bool)   # samples without a target. With any, the scan is incomplete
        self._input_shapes: set[tuple[int, ...]] = set()
        self._target_shapes: set[tuple[int, ...]] = set()
        self._feature_counts: dict[str, set[int]] = {}
        digest = hashlib.sha256(source.starts.tobytes())
        self._inspect(inputs, target, columns)
        self.repeatable = _spot_samples(source) == _spot_samples(source)
        self.spot_check = spot_check(source, self.repeatable)
        batches = list(self._batches())
        # Only a TensorDataset's batch is a copy, which can be hashed while the next ones are read.
        ahead = min(processors(), 8) if all(reader.tensors for reader in source.readers) else 0
        pending: deque[Future[bytes]] = deque()
        with seeded(0) as scope, torch.no_grad(), ThreadPoolExecutor(ahead or 1) as pool:
            for name, indices in watched(batches, "Reading samples", len(batches)):
                turns.poll()
                batch = source.batch(indices)
                self.gaps[indices] = _lack_target(source.format, batch)
                if not self.gaps[indices].any():
                    pending.append(pool.submit(self._identity, *self._add(name, batch, len(indices))))
                if len(pending) > ahead:
                    digest.update(pending.popleft().result())
            digest.update(b"".join(future.result() for future in pending))
            source.shared_random = scope.used_shared()
            self.random = source.shared_random or scope.used_torch()
        if self.gaps.any():
            return
        self._check_features()
        fixed = len(self._input_shapes) == 1 and not source.default_collate.padded
        source.sample_shape = next(iter(self._input_shapes)) if fixed else ()
        if len(set(map(len, self._target_shapes))) > 1:
            raise BadInput(f"data has targets of shapes {sorted(self._target_shapes)[:3]}. Give all clients and the "
                           "test set targets of the same form.")
        self.shape = tuple(sizes[0] if len(set(sizes)) == 1 else -1 for sizes in zip(*self._target_shapes, strict=True))
        self.target_size = max(map(math.prod, self._target_shapes))
        self.sha256 = digest.hexdigest()

    def _inspect(self, inputs: Any, target: Any, columns: dict[str, Any]) -> None:
        source, first = self.source, self.source.readers[0]
        count = min(len(first), first.batch_size or 2, 2)
        with seeded(0):
            batch = source.batch(np.arange(count))
        self.columns = {name: key_in(fields_of(batch), name, key) for name, key in columns.items()}
        source.use(BatchFormat.of(batch, inputs, target, [*self.columns.values()], is_hugging_face(first.dataset)),
                   self.ignore_index)
        used = (*source.format.inputs, source.format.target, *self.columns.values())
        self.unused = [key for key in fields_of(batch) if key not in used and inputs is None]
        self.input_size = sum(t.numel() for t in tensors_in(source.format.split(batch))) // count
        source.batch_size = evaluation_batch(self.input_size, 0)

    def _check_features(self) -> None:
        """Feature vectors of another length would fail only when that client is first sampled."""
        counts, source = self._feature_counts, self.source
        if source.default_collate.padded or any(r.collate for r in source.readers) or any(
                len(found) > 1 for found in counts.values()):
            return
        for (first, expected), (name, found) in pairwise(counts.items()):
            if found != expected:
                raise BadInput(f"{name} has inputs of shape {[*found]}, but {first} has {[*expected]}. Give all the "
                               "same features; for sequences, pass collate_fn=.")

    def _batches(self) -> Iterator[tuple[str, np.ndarray]]:
        source = self.source
        for reader, start in zip(source.readers, source.starts, strict=False):
            size = evaluation_batch(self.input_size, 0, heavy=not reader.tensors)
            size = reader.batch_size or size if reader.collate else size
            for indices in np.array_split(np.arange(start, start + len(reader)), math.ceil(len(reader) / size)):
                yield reader.name, indices

    def _add(self, name: str, batch: Any, count: int) -> tuple[Any, np.ndarray]:
        x, y = self.source.format.split(batch)
        text = isinstance(y, (list, tuple)) and all(isinstance(label, str) for label in y)
        if not (text or isinstance(y, Tensor) and y.dim()) or len(y) != count:
            found = f"shape {list(y.shape)}" if isinstance(y, Tensor) else f"{y!r:.40}"
            raise BadInput(f"{name} has targets of {found} for {count} samples. Each sample needs one number, class "
                           "name or tensor, batched along the first axis; target= chooses the field.")
        self._input_shapes.add(tuple(x.shape[1:]) if isinstance(x, Tensor) and len(x) == count else ())
        self.are_pixels = self.are_pixels and are_pixels(x)
        if isinstance(x, Tensor) and x.dim() == 2 and x.is_floating_point():
            self._feature_counts.setdefault(name, set()).add(x.shape[1])
        for tensor in tensors_in(x):
            self.has_nan = self.has_nan or tensor.is_floating_point() and bool(tensor.sum().isnan())
            self.bytes += tensor.numel() * tensor.element_size()
        values = as_array(y)
        if self._target_shapes and text != (self.dtype is None):
            raise BadInput(f"{name} mixes class names and numbers with the other data. Use one of them throughout.")
        self._target_shapes.add(values.shape[1:])
        if not text:
            self.dtype = torch.promote_types(self.dtype or y.dtype, y.dtype)
            self._add_range(name, values)
        large = values.ndim > 2 or values.size > count and values[0].size * len(self.source) > MAX_TARGETS
        if large or len(self._target_shapes) > 1:
            self.targets = None
        elif self.targets is not None:
            self.targets.append(values.copy())
        for column, key in self.columns.items():
            if column == "group" or name not in HELD_OUT:
                self.collected[column].append(as_array(batch[key_in(fields_of(batch), column, key)]).reshape(-1))
        if name in HELD_OUT:   # these samples need not have the field
            clients = fields_of(batch).get(self.columns.get("client"))
            self.held_out_clients[name] += [None] * count if clients is None else as_array(clients).reshape(-1).tolist()
        return x, values

    def _identity(self, x: Any, targets: np.ndarray) -> bytes:
        """What a batch adds to the fingerprint."""
        if self.repeatable:
            return fingerprint((*tensors_in(x), targets)).encode()
        return targets.tobytes() if targets.size == len(targets) else b""

    def _add_range(self, name: str, values: np.ndarray) -> None:
        if not np.isfinite(values).all():
            raise BadInput(f"{name} has targets that are NaN or infinite. Drop these samples.")
        counted = values[values != self.ignore_index] if values.size > len(values) else values
        self.ignored |= counted.size < values.size
        if counted.size:
            self.lowest, self.highest = min(self.lowest, float(counted.min())), max(self.highest, float(counted.max()))
            self.binary = self.binary and bool(((counted == 0) | (counted == 1)).all())


def _lack_target(format: BatchFormat, batch: Any) -> Any:
    """The mask of a batch's samples whose one number or class is missing; False for other targets."""
    y = fields_of(batch).get(format.target)
    if isinstance(y, Tensor):
        return y.isnan().reshape(-1).cpu().numpy() if y.dim() and y.numel() == len(y) else False
    if isinstance(y, list) and all(label is None or np.isscalar(label) for label in y):
        return gaps_in([y], len(y))
    return False


def spot_check(source: DatasetSource, read: bool = True) -> str:
    """A cheap fingerprint that notices edits: indices, label attributes, and a few seeded samples of each dataset."""
    datasets = {id(reader.dataset): reader.dataset for reader in source.readers}
    labels = [values for dataset in datasets.values() for name in ("targets", "labels", "y")
              if getattr(values := getattr(dataset, name, None), "ndim", isinstance(values, list)) == 1]
    tensors = {id(tensor): tensor for reader in source.readers for tensor in reader.tensors}
    with ThreadPoolExecutor(processors()) as pool:   # hashing releases the interpreter lock
        digests = dict(zip(tensors, pool.map(checksum, tensors.values()), strict=True))
    held = [(reader.indices, [digests[id(tensor)] for tensor in reader.tensors]) for reader in source.readers]
    return fingerprint((_spot_samples(source) if read else [], labels, held))


def _spot_samples(source: DatasetSource) -> list[str]:
    """Fingerprints of a few samples. Those of a TensorDataset are not needed: its tensors are hashed whole."""
    firsts = {id(reader.dataset): start for reader, start in zip(source.readers, source.starts, strict=False)}
    indices = {i for i in (*np.linspace(0, len(source) - 1, SPOT_CHECKS).astype(int), *firsts.values())
               if not source.readers[source.starts.searchsorted(i, "right") - 1].tensors}
    with seeded(0):
        return [fingerprint(tuple(tensors_in(source.batch(np.array([i]))))) for i in sorted(indices)]
