"""Reading batches from one Dataset, DataLoader or Hugging Face Dataset."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils import data as torch_data

from ...core.errors import BadInput
from ...core.random.rng import seeded
from ..user_arrays import as_array
from .originals import OriginalField, as_original, sample_fields


def is_hugging_face(value: Any) -> bool:
    return hasattr(value, "with_format") and hasattr(value, "features")


def is_dataset(value: Any) -> bool:
    """Whether a value is a collection of samples rather than one sample."""
    if isinstance(value, list):
        return not value or all(isinstance(item, (tuple, Mapping)) for item in (value[0], value[-1]))
    return isinstance(value, (torch_data.Dataset, torch_data.DataLoader)) or (
        hasattr(value, "__getitem__") and not hasattr(value, "iloc")
        and not isinstance(value, (tuple, Mapping, Tensor, np.ndarray, np.generic, str, bytes, os.PathLike)))


def _collatable(dataset: Any, collate: Callable) -> Any:
    """Drop text columns if the collator rejects them, as a padding collator does after tokenisation."""
    text = [key for key, feature in dataset.features.items() if "string" in getattr(feature, "dtype", "")]
    for candidate in (dataset, dataset.remove_columns(text)) if text else ():
        with suppress(ValueError, TypeError, KeyError), seeded(0):
            collate([candidate[0]])
            return candidate
    return dataset


class Reader:
    """One client's data, or the test set.

    `positions` are the samples in use, as indices into the dataset that was given, which has `size` samples. `indices`
    are the same in `dataset`, which is that dataset without any Subset around it. `notes` say what is not kept.
    """

    def __init__(self, given: Any, name: str, collate: Callable | None, original: OriginalField | None = None):
        self.converts = original
        self.name, self.collate, self.drop_last, self.workers = name, collate, False, 0
        self.batch_size: int | None = None
        self.notes: list[str] = []
        dataset: Any = given.dataset if isinstance(given, torch_data.DataLoader) else given
        if isinstance(dataset, tuple) and dataset and all(isinstance(v, (Tensor, np.ndarray)) for v in dataset):
            if len(set(map(len, dataset))) > 1:
                raise BadInput(f"{name} has arrays of lengths {[*map(len, dataset)]}. Give one entry per sample.")
            dataset = torch_data.TensorDataset(*map(torch.as_tensor, dataset))
        if isinstance(dataset, torch_data.IterableDataset) or not hasattr(dataset, "__len__") or not (
                is_dataset(dataset) or isinstance(dataset, list)):
            raise BadInput(f"{name} is a {type(dataset).__name__}. Give a Dataset with __len__ and __getitem__, or a "
                           "DataLoader of one. For a stream use list(stream); for arrays, fl.from_arrays.")
        self.size = len(dataset)
        self.positions = self._adopt(given) if isinstance(given, torch_data.DataLoader) else np.arange(self.size)
        if not len(self.positions):
            raise BadInput(f"{name} is empty. Give it samples or remove it.")
        self.indices = self._checked(self.positions, dataset)
        while type(dataset) is torch_data.Subset:
            self.indices = self._checked(as_array(dataset.indices)[self.indices], dataset.dataset)
            dataset = dataset.dataset
        self.stored = dataset   # before any change of format, which makes a new object
        self.images: list[str] = []
        if is_hugging_face(dataset) and not (self.collate or original) and dataset.format["type"] in (None, "torch"):
            columns = dataset.format["columns"]
            self.images = [key for key in columns if type(dataset.features[key]).__name__ == "Image"]
            if self.images and dataset.format["type"] is None:
                dataset = dataset.with_format("torch", columns=columns)
        if is_hugging_face(dataset) and self.collate is not None:
            dataset = _collatable(dataset, self.collate)
        self.dataset = dataset

    def __len__(self) -> int:
        return len(self.indices)

    @property
    def tensors(self) -> tuple[Tensor, ...]:
        """The tensors of a plain TensorDataset, which can be indexed a batch at a time."""
        return self.dataset.tensors if type(self.dataset) is torch_data.TensorDataset and self.collate is None else ()

    def samples(self, rows: np.ndarray) -> list[Any]:
        indices = self.indices[rows].tolist()
        several = getattr(self.dataset, "__getitems__", None)
        samples = several(indices) if several else [self.dataset[i] for i in indices]
        for key in self.images:
            for sample in samples:
                sample[key] = sample[key] / 255 if sample[key].dtype == torch.uint8 else sample[key]
        return [*map(self.converts.converted, samples)] if self.converts else samples

    def original(self, row: int, key: Any) -> Any:
        """The PIL image or the text in a sample's field."""
        return as_original(sample_fields(self.stored[int(self.indices[row])])[key])

    def _checked(self, indices: np.ndarray, dataset: Any) -> np.ndarray:
        if len(wrong := indices[(indices >= len(dataset)) | (indices < -len(dataset))]):
            raise BadInput(f"{self.name} refers to sample {wrong[0]}. Valid indices are 0 to {len(dataset) - 1}.")
        return indices.astype(np.int64) % len(dataset)

    def _adopt(self, loader: Any) -> np.ndarray:
        """Take over a DataLoader's settings, and return the samples that it covers."""
        batches = loader.batch_sampler
        if batches is None:
            raise BadInput(f"{self.name} is a DataLoader with batch_size=None. Give one that batches single samples.")
        if loader.collate_fn is not torch_data.default_collate:
            self.collate = loader.collate_fn
        self.workers = loader.num_workers
        self.batch_size, self.drop_last = getattr(batches, "batch_size", None), getattr(batches, "drop_last", False)
        sampler: Any = batches.sampler if type(batches) is torch_data.BatchSampler else batches
        if type(sampler) is torch_data.SubsetRandomSampler:
            return np.sort(as_array(sampler.indices))
        if isinstance(sampler, (list, tuple, range, np.ndarray, Tensor)) and sampler is not batches:
            return np.sort(as_array(sampler))
        whole = type(sampler) in (torch_data.SequentialSampler, torch_data.RandomSampler)
        if not whole or getattr(sampler, "replacement", False) or len(sampler) != len(sampler.data_source):
            self.notes.append(f"The order and weights of {type(sampler).__name__} are not kept: each epoch visits "
                              "the client's samples once, shuffled.")
        if whole:
            return np.arange(len(sampler.data_source))
        if isinstance(sampler, torch_data.WeightedRandomSampler):
            return np.flatnonzero(as_array(sampler.weights))
        if not hasattr(sampler, "__len__"):
            raise BadInput(f"{self.name} has a sampler without a length. Pass a Subset with the client's samples.")
        with seeded(0):
            drawn = np.unique([int(i) for item in sampler for i in (item if sampler is batches else [item])])
        if len(drawn) < self.size:
            self.notes.append(f"Only the samples of one pass over {type(sampler).__name__} are used.")
        return drawn


def positions_in(readers: Sequence[Reader]) -> np.ndarray:
    """The position of each sample that is read, with the datasets numbered one after the other."""
    starts = np.cumsum([0, *(reader.size for reader in readers)])
    each = [start + reader.positions for start, reader in zip(starts, readers, strict=False)]
    return np.concatenate(each) if each else np.empty(0, np.int64)
