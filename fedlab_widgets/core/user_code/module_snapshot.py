"""Undoing what a forward pass stores in a module, at a fraction of the cost of copying the module."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from types import SimpleNamespace
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from .fingerprint import is_user_code
from .state_sample import CODE


class ModuleSnapshot:
    """A module's attributes and buffers, with the containers and user's objects in them, but not its weights."""

    def __init__(self, module: nn.Module, skipped: Iterable[nn.Module] = ()):
        self._containers: list[tuple[Any, Any]] = []
        self._arrays: list[tuple[np.ndarray, np.ndarray]] = []
        self._tensors: list[tuple[Tensor, Tensor]] = []
        pending: list[Any] = [module]
        seen = set(map(id, skipped))
        for item in pending:
            if id(item) not in seen:
                seen.add(id(item))
                pending.extend(self._save(item))

    def _save(self, item: Any) -> list[Any]:
        """Save one object, and return those that it holds."""
        if isinstance(item, dict):
            self._containers.append((item, dict(item)))
            return [*item.values()]
        if isinstance(item, (list, deque, set)):
            self._containers.append((item, [*item]))
            return [*item]
        if isinstance(item, tuple):
            return [*item]
        if isinstance(item, np.ndarray) and item.flags.writeable:
            self._arrays.append((item, item.copy()))
        elif isinstance(item, Tensor) and not isinstance(item, nn.Parameter):
            self._tensors.append((item, item.detach().clone()))
        elif hasattr(item, "__dict__") and not isinstance(item, CODE):
            is_own = isinstance(item, (nn.Module, SimpleNamespace)) or is_user_code(type(item).__module__)
            return [vars(item)] if is_own else []
        return []

    @torch.no_grad()
    def restore(self) -> None:
        """Put everything back in place."""
        for container, contents in self._containers:
            container.clear()
            if isinstance(container, (dict, set)):
                container.update(contents)
            else:
                container.extend(contents)
        for array, values in self._arrays:
            array[...] = values
        for tensor, saved in self._tensors:
            if tensor.grad_fn is not None and tensor._base is None:  # its graph leads to the previous sample
                tensor.detach_()
            tensor.data = saved.clone()
