"""The arguments of `from_datasets`, and the readers of the datasets in them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import clean
from ...readers import splits
from ...readers.held_out_clients import named_sets
from ...readers.torch_data.dataset_reader import Reader, is_dataset
from ...readers.torch_data.originals import OriginalField
from .dataset_scan import HELD_OUT
from .objective import Options

COLUMNS = ("group", "client", "split_by_time", "split_by_id")  # the arguments with a value for each sample
PROBED = 32  # samples that decide the size of images


@dataclass(frozen=True)
class Request:
    """The arguments of `from_datasets` that determine the samples."""

    data: Any
    test: Any
    options: Options
    classes: Any
    inputs: Any
    target: Any
    group: Any
    test_group: Any
    client: Any
    collate: Callable | None
    split_by_time: Any = None
    split_by_id: Any = None
    unlabelled: Any = None
    validation: Any = None
    validation_group: Any = None
    draws_samples: bool = True  # whether a test or validation set is split off the training data
    masks: Mapping[str, Any] = field(default_factory=dict)  # given as "test" or "validation"
    original: OriginalField | None = None  # if the readers must convert images or texts
    complete: tuple[np.ndarray, ...] = ()  # masks of the samples that have all their values, to be applied in turn
    labelled: np.ndarray | None = None  # then likewise those that have a label
    needs_group: bool = False  # 0.9 left out the samples without one
    keeps_gaps: bool = False  # earlier versions took "" and NaN among strings for names
    as_earlier: Callable[[], Any] | None = None  # makes the task of the last version that read them differently

    @property
    def columns(self) -> dict[str, Any]:
        """The arguments that name a field."""
        given = {name: getattr(self, name) for name in COLUMNS}
        return {name: key for name, key in given.items() if isinstance(key, (str, int)) and not isinstance(key, bool)}

    @property
    def has_test_set(self) -> bool:
        return self.test is not None or "test" in self.masks

    def original_field(self, first: Reader) -> OriginalField | None:
        """The images or texts that the readers could convert, judging by the first samples."""
        if self.original or first.collate:
            return None
        samples = [first.stored[i] for i in first.indices[:PROBED].tolist()]
        return OriginalField.find(samples, self.inputs, [self.target, *self.columns.values()])

    def divided(self, found: splits.Division) -> Request:
        """The request for a dict of datasets in which some keys name the test set."""
        names = found.train if len(set(found.train.values())) == len(found.train) else {key: key for key in found.train}
        train = {name: self.data[key] for key, name in names.items()}
        request = replace(
            self, data=train if len(train) > 1 else train.popitem()[1], test={key: self.data[key] for key in found.test}
        )
        if isinstance(self.group, Mapping) and self.group.keys() == self.data.keys():
            return replace(
                request, group=[self.group[key] for key in names], test_group=[self.group[key] for key in found.test]
            )
        return request

    def held_out(self, argument: str, clients: tuple[str, ...] = ()) -> list[tuple[Any, Any]]:
        """The datasets in "test" or "validation", as `named_sets` returns them."""
        if (given := getattr(self, argument)) is None:
            return []
        return named_sets(given if _per_client(given) else [given], clients)

    def readers(self) -> tuple[dict[str, Reader], list[Reader]]:
        """The training data by client name ("" for a single dataset), and the test and then the validation data."""
        clients = _per_client(self.data)
        if clients and "train" in clients:
            raise BadInput(
                f'data has the splits {list(clients)}, which are not clients. Pass data["train"], and the '
                "test split as test=."
            )
        if isinstance(self.data, list) and self.data and not self.options.kind and all(map(_is_batch, self.data)):
            raise BadInput(
                "data is a list of (X, y) pairs, which could be clients or sequences. For clients, wrap "
                "each in a TensorDataset; for sequences, set kind."
            )
        train = {
            name: Reader(given, f"client {name!r}" if clients else "data", self.collate, self.original)
            for name, given in (clients or {"": self.data}).items()
        }
        inherited = self.collate or next(iter(train.values())).collate
        tested = [
            Reader(each, argument, self.collate if hasattr(each, "batch_sampler") else inherited, self.original)
            for argument in HELD_OUT
            for _, each in self.held_out(argument)
        ]
        for mask in (*self.complete, self.labelled):
            _keep([*train.values(), *tested], mask)
        return train, tested


def _keep(readers: list[Reader], mask: np.ndarray | None) -> None:
    """Leave the readers with the samples of a mask over all of them."""
    if mask is None:
        return
    for reader, kept in zip(readers, np.split(mask, np.cumsum([*map(len, readers)])[:-1]), strict=True):
        if not kept.any():
            raise BadInput(
                f"{reader.name} has only samples that are unlabelled, or have None or NaN for a value. Remove it."
            )
        reader.positions, reader.indices = reader.positions[kept], reader.indices[kept]


def _is_batch(item: Any) -> bool:
    return (
        isinstance(item, tuple)
        and len(item) == 2
        and getattr(item[1], "ndim", 0) == 1
        and getattr(item[0], "ndim", 0) in (2, 4)
        and len(item[0]) == len(item[1]) > 1
    )


def _per_client(data: Any) -> dict[str, Any] | None:
    if isinstance(data, Mapping):
        named = {clean(str(name)): given for name, given in data.items()}
        if len(named) < len(data):
            names = Counter(clean(str(name)) for name in data)
            same = [name for name in data if clean(str(name)) == max(names, key=names.__getitem__)]
            raise BadInput(
                f"The datasets {same[0]!a} and {same[1]!a} have names that look identical. Rename one, or "
                "join them in a ConcatDataset."
            )
        return named
    if isinstance(data, (list, tuple)) and data and is_dataset(data[0]):
        return {str(i): given for i, given in enumerate(data)}
    return None
