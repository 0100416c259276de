"""Which samples of several datasets are the same sample, judged by where they are stored and not by their values."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import numpy as np
import torch
from torch.utils import data as torch_data

from ..user_arrays import as_array
from .dataset_reader import is_hugging_face

MEMORY, OBJECTS = 0, 1   # stores whose positions are addresses; any other store is itself an address


def origins(selections: Iterable[tuple[Any, np.ndarray]]) -> np.ndarray:
    """For the samples of all (dataset, indices) in turn, the position [n] at which each occurs first.

    Copies of a sample, and samples behind a wrapper class of the user's, count as distinct.

    >>> data = torch_data.Subset(range(9), [4, 5, 4])
    >>> origins([(data, np.arange(3)), (data.dataset, np.array([5, 6]))]).tolist()
    [0, 1, 0, 1, 4]
    """
    places = np.concatenate([_places(dataset, indices) for dataset, indices in selections])
    order = np.lexsort(places.T)   # stable, so each run of equal places starts with its first occurrence
    starts = np.append(True, np.diff(places[order], axis=0).any(axis=1))
    first = np.empty_like(order)
    first[order] = order[starts][starts.cumsum() - 1]
    return first


def _places(dataset: Any, indices: np.ndarray) -> np.ndarray:
    """The store and the position in it [n, 2] of each sample."""
    store, indices = id(dataset), indices.astype(np.int64) % len(dataset)
    if isinstance(dataset, torch_data.Subset) and len(dataset) == len(dataset.indices):
        return _places(dataset.dataset, as_array(dataset.indices)[indices])
    if isinstance(dataset, torch_data.ConcatDataset) and len(dataset) == dataset.cumulative_sizes[-1]:
        starts = np.array([0, *dataset.cumulative_sizes])
        which, places = starts.searchsorted(indices, "right") - 1, np.empty((len(indices), 2), np.int64)
        for i in np.unique(which):
            places[which == i] = _places(dataset.datasets[i], indices[which == i] - starts[i])
        return places
    if is_hugging_face(dataset) and hasattr(dataset, "_indices"):
        return _arrow_places(dataset, indices)
    if type(dataset) is torch_data.TensorDataset:
        x = dataset.tensors[0]
        if x.layout == torch.strided and x.numel() and x.stride(0):   # slices of one tensor share its memory
            store, indices = MEMORY, x.data_ptr() + indices * x.stride(0) * x.element_size()
    elif type(dataset) is list:
        store, indices = OBJECTS, np.array([id(dataset[i]) for i in indices])
    return np.stack([np.full_like(indices, store), indices], axis=1)


def _arrow_places(dataset: Any, indices: np.ndarray) -> np.ndarray:
    """`select`, `shard` and `train_test_split` keep the buffers of a Hugging Face Dataset, and at most add indices."""
    if dataset._indices is not None:
        indices = dataset._indices.column(0).to_numpy().astype(np.int64)[indices]
    chunks = [chunk for chunk in dataset.data.column(0).chunks if len(chunk)]
    buffers = [max(filter(None, chunk.buffers()), key=len, default=None) for chunk in chunks]
    stores = np.array([id(dataset) + i if buffer is None else buffer.address for i, buffer in enumerate(buffers)])
    starts = np.cumsum([0, *map(len, chunks)])
    which = starts.searchsorted(indices, "right") - 1
    return np.stack([stores[which], indices - starts[which] + np.array([c.offset for c in chunks])[which]], axis=1)
