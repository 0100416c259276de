"""Samples that stay in the user's Dataset until a batch of them is needed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Protocol

import numpy as np
import torch
from torch import Tensor

from ..errors import BadInput
from ..random.rng import seeded
from .device_copies import upload
from .model_io import Inputs

Transform = Callable[[Tensor, Tensor], Tensor]   # (inputs or targets [B, ...], sample positions [B]) -> new values


class NeedsTensor(BadInput, AttributeError):
    """Lazy data was used as a tensor. An AttributeError too, so that `hasattr` works."""


class Source(Protocol):
    """Reads samples by index."""

    sample_shape: tuple[int, ...]
    shared_random: bool
    ignores_padding: bool   # whether padding a batch further leaves the results as they are

    def read(self, indices: np.ndarray) -> tuple[Tensor | Inputs, Tensor]: ...
    def as_batch(self, x: Any, y: Tensor) -> Any: ...
    def batches(self, indices: np.ndarray, device: torch.device | None = None) -> list[np.ndarray]: ...


@dataclass(frozen=True, eq=False, repr=False)
class LazyInputs:
    """Stands in for the input tensor [n, ...] of a task. Indexing gives lazy subsets; `load` reads one."""

    source: Source
    indices: np.ndarray   # not a tensor: it must stay on the host when a world moves to a GPU
    device: torch.device = torch.device("cpu")
    dtype: torch.dtype = torch.float32
    transforms: tuple[tuple[Transform, np.ndarray, bool], ...] = ()

    def __len__(self) -> int:
        return len(self.indices)

    def __getitem__(self, rows: Any) -> LazyInputs:
        if isinstance(rows, tuple) or getattr(rows, "ndim", 1) > 1:
            raise _needs_tensor("indexing along several axes")
        rows = rows.cpu().numpy() if isinstance(rows, Tensor) else rows
        return LazyInputs(self.source, self.indices[rows].reshape(-1), self.device, self.dtype, self.transforms)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(name) if name.startswith("_") else _needs_tensor(name)

    @classmethod
    def __torch_function__(cls, function: Callable, *_: Any, **__: Any) -> Any:
        raise _needs_tensor(function.__name__)

    def _arithmetic(self, *_: Any, **__: Any) -> Any:
        raise _needs_tensor("arithmetic")

    __add__ = __sub__ = __mul__ = __truediv__ = __matmul__ = __mod__ = __lt__ = __gt__ = __array__ = _arithmetic
    __radd__ = __rsub__ = __rmul__ = __le__ = __ge__ = _arithmetic

    @property
    def shape(self) -> torch.Size:
        """(n, *sample shape), or (n,) if samples vary in shape or consist of several tensors."""
        return torch.Size((len(self), *self.source.sample_shape))

    @property
    def shared_random(self) -> bool:
        """Whether loading draws from NumPy's or Python's global generator."""
        return self.source.shared_random

    def dim(self) -> int:
        return len(self.shape)

    def to(self, device: torch.device | str, dtype: torch.dtype | None = None) -> LazyInputs:
        """Set the device of loaded batches, and the type of their floating-point tensors."""
        if not isinstance(device, (torch.device, str)):
            raise _needs_tensor("to")
        return replace(self, device=torch.device(device), dtype=dtype or self.dtype)

    def index_select(self, dim: int, rows: Tensor) -> LazyInputs:
        if dim:
            raise _needs_tensor("feature indexing")
        return self[rows]

    def split(self, size: int) -> list[LazyInputs]:
        return [self[start:start + size] for start in range(0, len(self), size)]

    def batches(self) -> list[Tensor]:
        """Positions of all samples, in batches that fit in memory and can be collated together."""
        return [torch.from_numpy(positions) for positions in self.source.batches(self.indices, self.device)]

    def as_batch(self, x: Any, y: Tensor) -> Any:
        """Arrange the result of `load` as the user's DataLoader would."""
        return self.source.as_batch(x, y)

    def transformed(self, transform: Transform, targets: bool = False) -> LazyInputs:
        """Apply `transform` to the inputs (or targets) of every batch that is loaded."""
        positions = np.zeros(self.indices.max(initial=0) + 1, dtype=np.int64)
        positions[self.indices] = np.arange(len(self))
        return replace(self, transforms=(*self.transforms, (transform, positions, targets)))

    def load(self) -> tuple[Any, Tensor]:
        """Read and collate inputs and targets. Augmentation draws from the ambient random generators."""
        return self.uploaded(*self.finished(*self.source.read(self.indices)))

    def finished(self, x: Any, y: Tensor) -> tuple[Any, Tensor]:
        """What the source has read for these samples, after the transforms."""
        for transform, positions, targets in self.transforms:
            rows = torch.from_numpy(positions[self.indices])
            x, y = (x, transform(y, rows)) if targets else (transform(_single(x), rows), y)
        return x, y

    def uploaded(self, x: Any, y: Tensor) -> tuple[Any, Tensor]:
        """A batch on the device, in the run's floating-point type."""
        return x.map(self._moved) if isinstance(x, Inputs) else self._moved(x), self._moved(y)

    def _moved(self, tensor: Tensor) -> Tensor:
        return upload(tensor.to(self.dtype) if tensor.is_floating_point() else tensor, self.device)


def transformed(x: Any, transform: Transform) -> Any:
    """Transform a tensor of inputs now, or lazy inputs whenever they are loaded."""
    return x.transformed(transform) if isinstance(x, LazyInputs) else transform(x, torch.arange(len(x)))


def input_blocks(x: Tensor | LazyInputs) -> Iterator[Tensor]:
    """All inputs in order: a tensor at once, lazy inputs batch by batch with a fixed augmentation."""
    if isinstance(x, Tensor):
        yield x
        return
    for i, rows in enumerate(x.batches()):
        with seeded(i):
            block = x[rows].load()[0]
        yield _single(block)


def _single(x: Any) -> Tensor:
    if not isinstance(x, Tensor) or not x.is_floating_point():
        raise BadInput("partition works on feature values, but these samples are not single floating-point tensors. "
                       "Choose a partition such as iid, dirichlet or quantity.")
    return x


def _needs_tensor(operation: str) -> NeedsTensor:
    return NeedsTensor(f"task loads its samples lazily, but a part of this experiment needs them as one tensor (for "
                       f"{operation}). Use fl.from_arrays or a TensorDataset, or choose another method.")
