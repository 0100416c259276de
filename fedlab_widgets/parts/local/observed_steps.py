"""The steps that torch optimisers take during a client's training, to compare them with the setting."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from contextvars import ContextVar
from threading import Lock
from typing import Any, ClassVar, NamedTuple
from weakref import WeakSet

from torch import Tensor
from torch.optim.optimizer import Optimizer, register_optimizer_step_pre_hook
from torch.utils.hooks import RemovableHandle

from ...core.random import turns

RULE_OPTIONS = ("momentum", "dampening", "nesterov", "betas", "eps", "amsgrad", "weight_decay", "maximize")
_OBSERVER: ContextVar[ObservedSteps | None] = ContextVar("observed steps", default=None)


class Group(NamedTuple):
    """A parameter group of an optimiser: its update rule, its first learning rate, and the IDs of its tensors."""

    rule: tuple[Any, ...]
    lr: Any
    tensors: frozenset[int]


def groups_of(optimiser: Optimizer) -> list[Group]:
    return [Group((type(optimiser), *map(group.get, RULE_OPTIONS)), group.get("lr"),
                  frozenset(map(id, group["params"]))) for group in optimiser.param_groups]


class ObservedSteps:
    """Records the steps of this thread while it is entered. Torch's hook is removed when the last observer exits."""

    _lock: ClassVar = Lock()
    _observers: ClassVar[int] = 0
    _handle: ClassVar[RemovableHandle]

    def __init__(self, weights: Collection[Tensor]):
        self._weights = frozenset(map(id, weights))
        self._groups: list[Group] = []
        self._seen = WeakSet[Optimizer]()
        self._steps = Counter[int]()   # by the ID of a tensor

    def __enter__(self) -> None:
        self._token = _OBSERVER.set(self)
        with self._lock:
            if not ObservedSteps._observers:
                ObservedSteps._handle = register_optimizer_step_pre_hook(_record)
            ObservedSteps._observers += 1

    def __exit__(self, *_: Any) -> None:
        _OBSERVER.reset(self._token)
        with self._lock:
            ObservedSteps._observers -= 1
            if not ObservedSteps._observers:
                self._handle.remove()

    def add(self, optimiser: Optimizer) -> None:
        self._steps.update(id(tensor) for group in optimiser.param_groups for tensor in group["params"]
                           if tensor.grad is not None)
        if optimiser not in self._seen:
            self._seen.add(optimiser)
            self._groups += groups_of(optimiser)

    @property
    def groups(self) -> list[Group]:
        """The groups that trained the model's weights. If none did, all groups: they may have trained a copy."""
        return [group for group in self._groups if group.tensors & self._weights] or self._groups

    @property
    def count(self) -> int:
        """The most steps that one of the model's weights took."""
        return max((self._steps[tensor] for tensor in self._weights), default=0)


def _record(optimiser: Optimizer, *_: Any) -> None:
    if (observer := _OBSERVER.get()) is not None:
        observer.add(optimiser)
        turns.poll()   # a function that takes full batches does not return to its loader
