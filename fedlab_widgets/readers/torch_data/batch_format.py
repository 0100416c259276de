"""The structure of a user's batches: how samples are collated, and which fields are inputs and target."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn.utils.rnn import pad_sequence

from ...core.data.model_io import Inputs, tensors_in
from ...core.errors import BadInput

TARGET_KEYS = ("labels", "label", "targets", "target", "y", "mask")
ID_KEYS = ("id", "idx", "index")


class CannotBeBatched(BadInput):
    """The samples have no tensors, or tensors of different shapes."""


def fields_of(item: Any) -> dict[Any, Any]:
    """The fields of a sample or batch, by key or position."""
    if not isinstance(item, (Mapping, tuple, list)):
        raise BadInput("data must yield x, (x, y), (x1, x2, y) or a dict; for an autoencoder, (x, x).")
    return dict(item.items() if isinstance(item, Mapping) else enumerate(item))


def key_in(fields: dict[Any, Any], argument: str, key: Any) -> Any:
    found = key + len(fields) if isinstance(key, int) and key < 0 else key
    if found not in list(fields):
        raise BadInput(f"{argument} = {key!r} is not a field of the samples. Set it to one of {list(fields)}"
                       + (", or to False for unlabelled data." if argument == "target" else "."))
    return found


@dataclass
class Collate:
    """PyTorch's default collation, except that lists of numbers become tensors and sequences are padded."""

    target: Any = None
    ignore_index: int = 0
    padded: bool = False   # whether it has ever had to pad

    def __call__(self, samples: Sequence[Any]) -> Any:
        if not isinstance(samples[0], (tuple, Mapping, list)):   # inputs alone
            return [self._column(list(samples), 0)]
        return self._fields(samples, self.target)

    def _fields(self, samples: Sequence[Any], target: Any = None) -> Any:
        first = samples[0]
        if len(set(map(len, samples))) > 1:
            raise BadInput("data has samples with different numbers of fields. Give all the same structure.")
        found = {key: self._column([sample[key] for sample in samples], self.ignore_index if key == target else 0)
                 for key in (first if isinstance(first, Mapping) else range(len(first)))}
        return found if isinstance(first, Mapping) else getattr(first, "_make", list)(found.values())

    def _column(self, values: list[Any], fill: int) -> Any:
        first = values[0]
        if not isinstance(first, Tensor):
            if isinstance(first, (int, float, np.number, np.bool_)):
                are_numbers = not any(value is None or isinstance(value, str) for value in values)
                return torch.from_numpy(np.array(values)) if are_numbers else values
            if not _is_numeric(first):
                nested = isinstance(first, (Mapping, tuple, list)) and len(set(map(len, values))) == 1
                return self._fields(values) if nested else values
            if len(set(map(np.shape, values))) == 1:
                return torch.from_numpy(np.array(values))
            values = [torch.from_numpy(np.array(value)) for value in values]
        try:
            return torch.stack(values)
        except RuntimeError:
            if len({value.shape[1:] for value in values}) > 1:
                shapes = " and ".join(map(str, sorted({tuple(value.shape) for value in values})[:2]))
                raise CannotBeBatched(f"data has samples of shapes {shapes}, which cannot be batched. Resize them in "
                                      "the Dataset, or pass collate_fn=.") from None
        self.padded = True
        dtype = max(values, key=len).dtype   # an empty list has no type
        dtype = torch.int64 if fill and not dtype.is_floating_point else dtype
        return pad_sequence([value.to(dtype) for value in values], batch_first=True, padding_value=fill)


def _field(batch: Any, key: Any) -> Any:
    try:
        return batch[key]
    except (LookupError, TypeError):
        raise BadInput(f"Some samples lack the field {key!r}. Give all datasets the same structure.") from None


def _is_numeric(value: Any) -> bool:
    if isinstance(value, list):
        return not value or isinstance(value[0], (int, float, np.number)) or (
            isinstance(value[0], list) and _is_numeric(value[0]))
    return isinstance(value, np.ndarray) and value.dtype.kind in "biuf"


@dataclass(frozen=True)
class BatchFormat:
    """Splits a batch into inputs and target, and joins them again."""

    inputs: tuple[Any, ...]
    target: Any                               # None for unlabelled data
    container: Any                            # dict, list or a named tuple's class
    tabular: bool = False                     # the inputs are scalar columns, stacked into one matrix
    label_dtype: torch.dtype | None = None    # of class labels as given; the engine gets int64 [B]
    column_labels: bool = False
    class_names: tuple[str, ...] = ()         # if labels are strings

    @classmethod
    def of(cls, batch: Any, inputs: Any, target: Any, reserved: Sequence[Any], table: bool) -> BatchFormat:
        """Find the fields in a first batch. `reserved` fields name groups or clients."""
        fields, keyed = fields_of(batch), isinstance(batch, Mapping)
        free = [key for key in fields if key not in reserved] or list(fields)
        if target is None and len(free) > 1:
            target = key_in(fields, "target", next(filter(free.__contains__, TARGET_KEYS), None) if keyed else free[-1])
        else:
            target = None if target is None or target is False else key_in(fields, "target", target)
        if inputs is None:
            inputs = [key for key in free if key != target and (
                not keyed or key not in ID_KEYS and next(tensors_in(fields[key]), None) is not None)]
        keys = tuple(key_in(fields, "inputs", key) for key in ([inputs] if isinstance(inputs, (str, int)) else inputs))
        values = [fields[key] for key in keys]
        if next(tensors_in(values), None) is None:
            raise CannotBeBatched(f"data has no numeric inputs in its fields {list(fields)}. Convert them to tensors, "
                                  "in the Dataset or in collate_fn=.")
        tabular = table and all(isinstance(v, Tensor) and v.dim() == 1 for v in values) and any(
            v.is_floating_point() for v in values)
        named = hasattr(batch, "_make") and len({*keys, target} - {None}) == len(fields)
        return cls(keys, target, dict if keyed else type(batch) if named else list, tabular)

    def split(self, batch: Any) -> tuple[Tensor | Inputs, Any]:
        x = self.inputs_of(batch)
        y = torch.zeros(len(next(tensors_in(x)))) if self.target is None else _field(batch, self.target)
        if self.class_names:
            y = torch.from_numpy(np.searchsorted(self.class_names, y))
        elif self.label_dtype is not None:
            y = y.reshape(-1).long()
        return x, y

    def inputs_of(self, batch: Any) -> Tensor | Inputs:
        values = [_field(batch, key) for key in self.inputs]
        if self.tabular:
            return torch.stack(values, 1)
        if len(values) == 1:
            return values[0] if isinstance(values[0], Tensor) else Inputs(values[0])
        return Inputs(dict(zip(self.inputs, values, strict=True)) if self.container is dict else tuple(values))

    def join(self, x: Any, y: Tensor) -> Any:
        x = x.value if isinstance(x, Inputs) else x
        if self.label_dtype is not None and self.label_dtype.is_floating_point:
            y = y.to(next((t.dtype for t in tensors_in(x) if t.is_floating_point()), torch.float32))
        if self.tabular:
            values = x.unbind(1)
        else:
            values = [x] if len(self.inputs) == 1 else x.values() if self.container is dict else x
        fields = dict(zip(self.inputs, values, strict=True)) | {self.target: y[:, None] if self.column_labels else y}
        fields.pop(None, None)
        if self.container is dict:
            return fields
        return getattr(self.container, "_make", list)(fields[key] for key in sorted(fields))
