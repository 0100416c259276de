"""A sample of an object's contents, to notice changes at a cost that does not grow with the object's size."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from functools import cached_property, partial
from itertools import islice
from types import FunctionType, ModuleType
from typing import Any

import numpy as np
import torch
from pydantic import BaseModel
from torch import Tensor, nn
from torch.utils.weak import WeakIdKeyDictionary

from .fingerprint import SCALARS, _array_digest, _Hasher, is_user_code

MAX_OBJECTS = 2000   # per sample
MAX_ITEMS = 64       # from each end of a container
MAX_ELEMENTS = 4096  # of a tensor or array
CODE = (FunctionType, type, ModuleType, partial)   # these have variables of their own


class Sampler(_Hasher):
    """Follows the references that a fingerprint follows, but reads only a part of whatever is large."""

    def __init__(self) -> None:
        super().__init__(values=True)
        self._on_gpu = WeakIdKeyDictionary()   # tensor -> its version, and its summary at that version

    def sample(self, value: Any, limit: int = MAX_OBJECTS, closed: tuple[type, ...] = CODE) -> list[Any]:
        """A list that differs from an earlier one if the value has changed."""
        return [self._summary(item) for item in self.reachable(value, limit, closed)]

    def forget(self) -> None:
        """Read GPU tensors again. Until then only their version counters are read, which miss writes to `.data`."""
        self._on_gpu.clear()

    def reachable(self, value: Any, limit: int, closed: tuple[type, ...]) -> list[Any]:
        """The value and what it refers to, nearest first, without looking into instances of `closed`."""
        found, seen = [value], set()
        for item in found:
            if len(found) < limit and id(item) not in seen and not isinstance(item, (*SCALARS, *closed)):
                seen.add(id(item))
                found.extend(self.contents(item))
        return found

    def contents(self, value: Any) -> Iterator[Any]:
        if isinstance(value, (list, tuple, deque, dict, set, frozenset)):
            items: Any = dict.items(value) if isinstance(value, dict) else value
            yield from [len(items), *islice(items, MAX_ITEMS)]
            if len(items) > MAX_ITEMS and not isinstance(value, (set, frozenset)):
                yield from [*islice(reversed(items), MAX_ITEMS)]
        elif isinstance(value, nn.Module):   # not its mode or cached activations, which a teacher may change
            yield from ([*dict.fromkeys(map(type, value.modules()))], [*value.parameters()], [*value.buffers()])
        elif isinstance(value, (torch.optim.Optimizer, torch.optim.lr_scheduler.LRScheduler)):
            yield attributes(value)
        elif not isinstance(value, (Tensor, np.ndarray)):
            yield from super().contents(value)

    def instance(self, value: Any) -> Iterator[Any]:
        yield from (type(value), attributes(value)) if is_user_code(type(value).__module__) else super().instance(value)

    def _summary(self, item: Any) -> Any:
        if isinstance(item, SCALARS):
            return item if isinstance(item, (str, bytes, int)) else repr(item)   # NaN does not equal itself
        if isinstance(item, np.ndarray) and not item.dtype.hasobject:
            return _array_digest(item.flat[::item.size // MAX_ELEMENTS + 1])
        if not isinstance(item, Tensor) or nn.parameter.is_lazy(item):
            return type(item)
        version = 0 if item.is_inference() else item._version
        if item.layout != torch.strided or item.is_quantized:
            return version
        if item.is_cpu:
            return _tensor_summary(item, version)
        if self._on_gpu.get(item, (None,))[0] != version:
            self._on_gpu[item] = version, _tensor_summary(item, version)
        return self._on_gpu[item][1]


def _tensor_summary(tensor: Tensor, version: int) -> Any:
    try:
        if tensor.numel() <= MAX_ELEMENTS:
            return _array_digest(tensor)
        indices = torch.arange(0, tensor.numel(), tensor.numel() // MAX_ELEMENTS + 1, device=tensor.device)
        return _array_digest(tensor.detach().take(indices)), version
    except RuntimeError:   # a type without these operators, such as float8
        return version


def attributes(value: Any) -> dict[str, Any]:
    """An object's own attributes, with slots and pydantic's private attributes, but no cached properties."""
    kind = type(value)
    found = {name: getattr(value, name, None) for name in getattr(kind, "__slots__", ())}
    found |= getattr(value, "__dict__", {})
    if issubclass(kind, BaseModel):   # isinstance would call the object's __getattr__ in pydantic 2.7
        found |= value.__pydantic_private__ or {}
    return {name: inner for name, inner in found.items()
            if not name.startswith("__") and not isinstance(getattr(kind, name, None), cached_property)}
