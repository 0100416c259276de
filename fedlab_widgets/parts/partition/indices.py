"""A partition that the user has made already, as lists of sample indices."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from pydantic import Field, field_validator, model_validator
from pydantic_core import PydanticCustomError
from torch import Tensor

from ...core.data.client_data import Data, Unlabelled
from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...readers.user_arrays import as_array
from .base import Partition

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class Indices(Partition):
    """Give each client the samples that you list: `partition=[[0, 1], [5, 7]]`, or a dict by client name.

    Indices refer to the dataset as you passed it. Unlisted samples are not trained on, and listed samples that were
    split off as the test set stay there. `assign` returns client indices [n], with -1 for unassigned samples. Raises
    BadInput for an empty client and for indices that are repeated or out of range. Source: the user.
    """

    label = "Your indices"
    tag = "as the data name them"

    indices: tuple[tuple[int, ...], ...] = Field((), repr=False, description="the sample indices of each client")
    names: tuple[str, ...] = Field((), description="names of the clients, if they have any")

    @model_validator(mode="before")
    @classmethod
    def _from_any_sequences(cls, fields: Any) -> Any:
        lists: Any = fields.get("indices") if isinstance(fields, dict) else None
        if not hasattr(lists, "__len__"):
            return fields
        if isinstance(lists, Mapping) and lists:
            if set(lists) == set(range(len(lists))):
                lists = [lists[i] for i in range(len(lists))]
            else:
                fields, lists = fields | {"names": tuple(map(str, lists))}, list(lists.values())
        return fields | {"indices": lists}

    @field_validator("indices", mode="before")
    @classmethod
    def _as_integers(cls, lists: Any) -> Any:
        is_sequence = hasattr(lists, "__len__") and not isinstance(lists, (str, Mapping))
        return tuple(_integers(values, i) for i, values in enumerate(lists)) if is_sequence else lists

    def count(self, data: Data) -> int:
        if not self.indices or len(self.names) not in (0, len(self.indices)):
            raise BadInput(f"partition.indices has {len(self.indices)} lists and {len(self.names)} names. Give one "
                           "list of sample indices per client, as in partition=[[0, 1], [5, 7]].")
        return len(self.indices)

    @property
    def _stated_count(self) -> int:
        return len(self.indices)

    def assign(self, data: Data, key: Tensor) -> Tensor:
        size, names = data.source_size or len(data.y), self.names or range(self.count(data))
        listed = torch.tensor([i for values in self.indices for i in values], dtype=torch.int64)
        if len(wrong := listed[(listed < 0) | (listed >= size)]):
            raise BadInput(f"partition.indices contains {int(wrong[0])}. Valid indices are 0 to {size - 1}.")
        if len(repeated := (torch.bincount(listed) > 1).nonzero()):
            raise BadInput(f"partition.indices lists sample {int(repeated[0])} more than once. List it once. For "
                           "overlapping clients, which rule out sample-level privacy, pass one Subset per client to "
                           "fl.from_datasets.")
        owner = self._owners(data, torch.arange(size) if data.index is None else data.index)
        if len(empty := (torch.bincount(owner[owner >= 0], minlength=len(names)) == 0).nonzero()):
            i = int(empty[0])
            raise BadInput(f"partition.indices leaves client {names[i]!r} empty" + (
                ": none of its samples is in the training split. Give the task a separate test set with test=."
                if self.indices[i] else ". Give it samples or remove it."))
        return owner

    def assign_unlabelled(self, data: Data, unlabelled: Unlabelled) -> Tensor:
        return self._owners(data, unlabelled.index)

    def assign_test(self, data: Data) -> Tensor | None:
        return None if data.test_index is None else self._owners(data, data.test_index)

    def _owners(self, data: Data, index: Tensor) -> Tensor:
        """The client that lists each position in the user's dataset, or -1."""
        owner = torch.full((data.source_size or len(data.y),), -1)
        for client, values in enumerate(self.indices):
            owner[list(values)] = client
        return torch.where(index < 0, -1, owner[index])

    def remarks(self, plan: Plan) -> Iterator[str]:
        if (index := plan.world.data.index) is not None:
            listed = np.concatenate(self.indices)
            if lost := int((~np.isin(listed, index.cpu().numpy())).sum()):
                yield Problem(f"{lost:,} of the {len(listed):,} samples in partition.indices are outside the training "
                              "split", "to use all of them, give the task a separate test set with test=")

    def phrase(self) -> str:
        return "by given lists of sample indices"


def _integers(values: Any, client: int) -> tuple[int, ...]:
    values = values.indices if isinstance(values, torch.utils.data.Subset) else values
    array = as_array(sorted(values) if isinstance(values, (set, frozenset)) else values)
    # Whole floats are common: np.concatenate onto an empty array produces them.
    if array.ndim != 1 or array.dtype.kind not in "iuf" or (array != array.round()).any():
        raise PydanticCustomError("worded", "{text}", {
            "text": f"must have a list of integers for client {client}, not {values!r:.40}"})
    return tuple(array.astype(np.int64).tolist())
