"""Finding a model's head: the last layer on the way to its prediction, whatever it is called."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakKeyDictionary

import torch
from torch import Tensor, nn
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils.weak import WeakIdKeyDictionary

from ..data.model_io import call, map_tensors, tensors_in
from ..layout import Names, named_tensors
from .module_copy import copy_module

if TYPE_CHECKING:
    from ..world import World

PRODUCTS = {"mm", "addmm", "bmm", "baddbmm", "mv", "addmv", "dot", "convolution", "_convolution", "embedding",
            "_trilinear", "_cdist_forward", "_euclidean_dist", "mkldnn_rnn_layer", "_cudnn_rnn"}


class _Origin(NamedTuple):
    """What a tensor was computed from. The sets hold names of the model's parameters and buffers."""

    from_inputs: bool = False
    used: frozenset[str] = frozenset()          # all of them
    head: frozenset[str] = frozenset()          # those of the latest layer, and what followed it
    before_frozen: frozenset[str] | None = None   # if that layer is frozen: those that made its input


class _Origins(TorchDispatchMode):
    """Follows tensors through operators rather than modules, to see functional calls, hooks and tied weights too."""

    def __init__(self, model: nn.Module):
        super().__init__()
        self.weights = dict(model.named_parameters())
        self.of = WeakIdKeyDictionary()
        for name, tensor in named_tensors(model).items():
            self.of[tensor] = _Origin(False, frozenset([name]), frozenset([name]))

    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        return False   # nothing is compiled here, and importing the compiler takes seconds

    def origin(self, tensor: Tensor) -> _Origin:
        """`detach` and `.data` make tensors that no operator has returned, but they share their storage with one."""
        return self.of.get(tensor) or self.of.get(_storage(tensor), _Origin())

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **(kwargs or {}))
        origins = [self.origin(tensor) for tensor in tensors_in((args, kwargs or {}))]
        merged, operator = _merged(origins), func.overloadpacket.__name__
        fixed = _merged([origin for origin in origins if not origin.from_inputs]).used
        weights = [self.weights[name] for name in fixed & self.weights.keys()]
        by_matrix = operator in ("mul", "sub") and any(w.squeeze().dim() > 1 for w in weights)   # as prototypes are
        if merged.from_inputs and weights and (operator in PRODUCTS or by_matrix):
            frozen = not any(weight.requires_grad for weight in weights)
            merged = merged._replace(head=fixed, before_frozen=merged.used - fixed if frozen else None)
        for tensor in tensors_in(result):
            self.of[tensor] = self.of[_storage(tensor)] = merged
            if func._schema.is_mutable and tensor._base is not None:   # as in out[:, i] = ...
                self.of[tensor._base] = _merged([merged, self.origin(tensor._base)])
        return result


def _storage(tensor: Tensor) -> Any:
    return tensor.untyped_storage() if tensor.layout == torch.strided else tensor


def _merged(origins: list[_Origin]) -> _Origin:
    none = frozenset[str]()
    frozen = [origin.before_frozen for origin in origins if origin.before_frozen is not None]
    return _Origin(any(origin.from_inputs for origin in origins), none.union(*(origin.used for origin in origins)),
                   none.union(*(origin.head for origin in origins)), none.union(*frozen) if frozen else None)


def head_names(model: nn.Module, x: Any, select: Callable[[Any], Tensor]) -> frozenset[str]:
    """Name the parameters and buffers of a model's head.

    The head is the last linear, convolutional or similar layer on each path to the prediction, with what follows it,
    such as a normalisation or a temperature. A frozen head includes its adapters.

    Args:
        model: The module, in the mode in which it predicts.
        x: A batch of inputs.
        select: Finds the prediction among the model's outputs.

    Returns:
        Names as in `named_parameters`, so a tied weight has its first name.

    Example:
        >>> model = nn.Sequential(nn.Linear(4, 8), nn.ReLU(), nn.Linear(8, 3, bias=False), nn.Softmax(1))
        >>> head_names(model, torch.zeros(2, 4), lambda outputs: outputs)
        frozenset({'2.weight'})
    """
    origins, x = _Origins(model), map_tensors(torch.clone, x)
    for tensor in tensors_in(x):
        origins.of[tensor] = _Origin(from_inputs=True)
    with torch.no_grad(), origins:
        found = origins.origin(select(call(model, x)))
    return found.head if found.before_frozen is None else found.head | (found.used - found.before_frozen)


def head_of(world: World) -> frozenset[str]:
    """`head_names` of a run's model, traced once on a trial batch."""
    if world.net not in _HEADS:
        with world.seeded("trial", 0, 0):
            model = copy_module(world.net, share_frozen=True).eval()
            select = partial(world.task.prediction, data=world.data)
            _HEADS[world.net] = Names(head_names(model, world.trial_batch()[0], select))
    return _HEADS[world.net]


_HEADS: WeakKeyDictionary[nn.Module, frozenset[str]] = WeakKeyDictionary()
