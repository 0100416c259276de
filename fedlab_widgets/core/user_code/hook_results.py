"""Converts what the hooks of users' parts return, such as NumPy arrays or float64, to what the engine expects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import partial, wraps
from types import MethodType
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode

from ..context import set_to
from ..errors import BadInput
from ..types import AggregationResult
from .user_objects import user_defines


@dataclass(frozen=True)
class Form:
    """What a returned tensor is converted to, and the shape that it must have. None allows any."""

    dtype: torch.dtype | None = None
    device: torch.device | None = None
    shape: Sequence[int] | None = None


def _like(value: Any) -> Form | None:
    return Form(value.dtype, value.device, value.shape) if isinstance(value, Tensor) else None


def _update(part: Any, total: Any, world: Any = None) -> Form | None:
    if user_defines(part, "fold"):   # its accumulator says nothing about the result
        return Form(world.dtype, world.device) if world else None
    return _like(total[0][0] if isinstance(total, list) and total and len(total[0]) else total)


# By slot and hook: the form of the result, from the part and the arguments. None leaves a value as it is.
FORMS: dict[str, dict[str, Callable[..., Any]]] = {
    "aggregate": {"weigh": lambda _, sizes: Form(torch.float64, sizes.device, sizes.shape), "fold": lambda *_: None,
                  "finish": lambda part, total, *_: _update(part, total),
                  "combine": lambda part, world, total, *_: (_update(part, total, world), None)},
    "attack": {"lie": lambda _, updates, *a: _like(updates), "poison": lambda _, x, y, *a: (_like(x), _like(y))},
    "correct": {"step_gradient": lambda _, gradient, *a: _like(gradient)},
    "encode": {"encode": lambda *_: (Form(), None), "decode": lambda *_: Form()},
    "fairness": {"rows": lambda _, world, *a: Form(world.dtype, world.device), "answer": lambda *_: Form()},
    "partition": {"assign": lambda _, data, *a: Form(torch.int64, shape=[len(data.y)])},
    "privatise": {"bound": lambda _, updates, *a: _like(updates), "noise": lambda _, total, *a: (_like(total), None)},
    "sampler": dict.fromkeys(("draw", "select"), lambda *_: Form(torch.int64)),
    "server": {"step": lambda _, world, state, *a: (_like(state.model), None)},
    "topology": {"edges": lambda *_: Form(torch.int64)},
}
_INSIDE: ContextVar[Any] = ContextVar("inside", default=None)   # a part's calls of its own hooks are not converted


def attribute(part: Any, name: str) -> Any:
    """`__getattribute__` of users' parts. Wrapping their methods instead would change fingerprints and `super()`."""
    found = object.__getattribute__(part, name)
    if name not in FORMS[type(part).slot] or not isinstance(found, MethodType) or _INSIDE.get() is part:
        return found
    hooks = ("combine", "fold") if name == "combine" else (name,)
    return wraps(found)(partial(_call, part, name, found)) if user_defines(part, *hooks) else found


def _call(part: Any, name: str, hook: Callable[..., Any], /, *args: Any, **keywords: Any) -> Any:
    form = None if keywords else FORMS[part.slot][name](part, *args)
    try:
        with set_to(_INSIDE, part), _MixedProducts() if part.slot == "aggregate" else nullcontext():
            result = hook(*args, **keywords)
    except RuntimeError as error:
        if name == "step" and "must match the size" in str(error):
            error.add_note('The model is longer than an update: write state.model + world.sent.put(value["update"]).')
        raise
    return _converted(result, form, f"{type(part).__name__}.{name}")


def _converted(value: Any, form: Any, hook: str) -> Any:
    if form is None:
        return value
    if value is None:
        raise BadInput(f"{hook} returned None; end it with a return statement")
    if isinstance(form, tuple):
        if not isinstance(value, (tuple, list)) or len(value) != 2:
            raise BadInput(f"{hook} must return two values: {'x and y' if form[1] else 'its result and its state'}")
        return tuple(_converted(one, its, hook) for one, its in zip(value, form, strict=True))
    if isinstance(value, AggregationResult):
        rows = None if value.rows is None else _converted(value.rows, replace(form, shape=None), hook)
        return replace(value, value=_converted(value.value, form, hook), rows=rows)
    if isinstance(value, dict) and form == Form():
        return {key: _converted(array, form, hook) for key, array in value.items()}
    if type(value).__module__ == "torch.return_types":
        raise BadInput(f"{hook} returned the values and indices of torch.{type(value).__name__}; return its .values")
    try:
        tensor = value if isinstance(value, Tensor) else torch.from_numpy(np.array(value))
    except (TypeError, ValueError):
        raise BadInput(f"{hook} returned a {type(value).__name__}; return a tensor") from None
    if form.shape is not None and list(tensor.shape) != list(form.shape):
        raise BadInput(f"{hook} returned shape {list(tensor.shape)}; return a tensor of shape {list(form.shape)}")
    if form.dtype == torch.int64 and tensor.is_floating_point() and tensor.frac().any():
        raise BadInput(f"{hook} returned fractions; return integers")
    if tensor is value and (tensor.dtype, form.dtype) == (torch.float32, torch.float64) and not hook.endswith("weigh"):
        return tensor   # lost precision is for `check_part` to report
    return tensor.to(device=form.device, dtype=form.dtype)


class _MixedProducts(TorchFunctionMode):
    """Repeats a product that fails, such as `weights @ updates`, in the dtype and on the device of its largest factor.

    Aggregation weights are float64 on the CPU. Converting them beforehand would break classes that rely on that.
    """

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        try:
            return func(*args, **kwargs or {})
        except RuntimeError:
            factors = [a for a in args if isinstance(a, Tensor) and a.is_floating_point()]
            products = ("matmul", "__matmul__", "mm", "mv", "dot", "inner", "einsum", "tensordot", "mul", "__mul__")
            if not factors or func.__name__ not in products:
                raise
        largest = max(factors, key=Tensor.numel)
        return func(*(a.to(largest) if isinstance(a, Tensor) else a for a in args), **kwargs or {})
