"""Calling a module with tensor, tuple or dict inputs, and finding the prediction in its outputs."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, is_dataclass
from functools import lru_cache
from typing import Any

from torch import Tensor, nn

from ..errors import BadInput
from ..imports import is_built_in

OUTPUT_NAMES = ("logits", "out", "output", "outputs", "prediction", "predictions", "pred")


@dataclass(frozen=True)
class Inputs:
    """A batch whose inputs are a tuple or dict. Indexing applies to every tensor in it."""

    value: Any

    def map(self, change: Callable[[Tensor], Any]) -> Inputs:
        """The same structure with `change` applied to every tensor."""
        return Inputs(map_tensors(change, self.value))

    def __getitem__(self, index: Any) -> Inputs:
        return self.map(lambda tensor: tensor[index])

    def __len__(self) -> int:
        return len(next(tensors_in(self.value), self.value))


def map_tensors(change: Callable[[Tensor], Any], value: Any) -> Any:
    """Apply a function to every tensor in nested tuples, lists and dicts."""
    if isinstance(value, Tensor):
        return change(value)
    if isinstance(value, Inputs):
        return value.map(change)
    if isinstance(value, Mapping):
        return {key: map_tensors(change, item) for key, item in value.items()}
    if isinstance(value, (tuple, list)):
        return getattr(type(value), "_make", type(value))([map_tensors(change, item) for item in value])
    return value


def tensors_in(value: Any) -> Iterator[Tensor]:
    """Every tensor in nested tuples, lists, dicts and dataclasses."""
    if isinstance(value, Tensor):
        yield value
    else:
        for item in value if isinstance(value, (tuple, list)) else _named(value).values():
            yield from tensors_in(item)


def arguments(model: nn.Module, x: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The positional and keyword arguments that pass a batch to `model.forward`.

    A tuple or dict is unpacked unless `forward` takes it as a single argument. Keys that `forward` does not name are
    left out, as the Hugging Face Trainer does.
    """
    if not isinstance(x, Inputs) or is_built_in(type(model)):   # our wrappers pass it on
        return (x,), {}
    spec = _signature(inspect.unwrap(getattr(model.forward, "__func__", nn.Module.forward)))
    names, value = spec.args[1:], x.value
    required = names[:len(names) - len(spec.defaults or ())]
    if isinstance(value, Mapping):
        taken = {key: item for key, item in value.items() if spec.varkw or key in (*names, *spec.kwonlyargs)}
        if taken and all(name in taken for name in required):
            return (), taken
        return (tuple(value.values()) if len(required) == len(value) else (value,)), {}
    unpacks = isinstance(value, (tuple, list)) and (spec.varargs or len(names) >= len(value))
    if isinstance(value, list) and len(required) == 1:   # samples ((a, b), y), for which a plain loop calls model(x)
        unpacks = False
    return (tuple(value) if unpacks else (value,)), {}


def call(model: nn.Module, x: Any) -> Any:
    """The model's outputs for a batch of inputs."""
    args, kwargs = arguments(model, x)
    return model(*args, **kwargs)


def main_output(outputs: Any, classes: int | None = None) -> Tensor:
    """The prediction among a model's outputs.

    This is the entry named `logits`, `out` or similar; else the first tensor of shape [B, classes, ...]; else the first
    tensor with a batch axis. Raises BadInput if there is no tensor.

    >>> import torch
    >>> main_output((torch.zeros(4, 16), torch.zeros(4, 3)), classes=3).shape
    torch.Size([4, 3])
    """
    if isinstance(outputs, Tensor):
        return outputs
    named = _named(outputs)
    for name in OUTPUT_NAMES:
        if isinstance(named.get(name), Tensor):
            return named[name]
    found = [tensor for tensor in tensors_in(outputs) if tensor.dim()]
    if not found:
        raise BadInput(f"net returns a {type(outputs).__name__} without a batch of predictions; return a tensor, or a "
                       "tuple or dict that contains one")
    return next((tensor for tensor in found if tensor.shape[1:2] == (classes,)), found[0])


def is_ambiguous(outputs: Any, prediction: Tensor) -> bool:
    """Whether several outputs have the prediction's shape, and no name singles it out."""
    alike = {id(tensor) for tensor in tensors_in(outputs) if tensor.shape == prediction.shape}
    return len(alike) > 1 and not _named(outputs).keys() & OUTPUT_NAMES


def _named(value: Any) -> Mapping[Any, Any]:
    if isinstance(value, Mapping):
        return value
    return value._asdict() if hasattr(value, "_asdict") else vars(value) if is_dataclass(value) else {}


_signature = lru_cache(maxsize=64)(inspect.getfullargspec)
