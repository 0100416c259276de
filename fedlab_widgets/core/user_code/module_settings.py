"""What a module holds besides its weights, to tell users of changes that a run's own copy cannot follow."""

from __future__ import annotations

from collections.abc import Mapping
from types import BuiltinFunctionType, FunctionType
from typing import Any

from torch import nn

from .fingerprint import HOOKS, MODULE_INTERNALS, SCALARS, _names, is_user_code
from .recurrent import is_gpu_hook
from .state_sample import MAX_ITEMS, attributes


def settings_of(module: nn.Module) -> dict[str, Any]:
    """The layers' types, attributes and hooks, and which weights are frozen, by name.

    A layer's mode counts only where it differs from the whole module's, which any evaluation switches.
    """
    found: dict[str, Any] = {}
    for path, layer in module.named_modules():
        code = getattr(getattr(layer, "forward", None), "__code__", None)
        computed = MODULE_INTERNALS.union(_names(code, "STORE_ATTR") if code else ())
        if _switches_privately(layer):
            computed |= {name for name in [*vars(layer)] if name.startswith("_")}
        own = {name: summary(value) for name, value in [*vars(layer).items()] if name not in computed}
        own |= {f"{name}.requires_grad": weight.requires_grad for name, weight in layer._parameters.items()
                if weight is not None}
        own |= {name: type(child).__name__ for name, child in layer._modules.items()}
        own["hooks"] = sum(not is_gpu_hook(hook) for kind in HOOKS for hook in getattr(layer, kind).values())
        if layer.training != module.training:
            own["training"] = layer.training
        found |= {f"{path}.{name}".removeprefix("."): value for name, value in own.items()}
    return found


def _switches_privately(layer: nn.Module) -> bool:
    """Whether a library's own `train` may keep the mode in private attributes, as that of transformers does."""
    train = type(layer).train
    return train is not nn.Module.train and not is_user_code(getattr(train, "__module__", None))


def changed_setting(before: Mapping[str, Any], module: nn.Module) -> str:
    """The name of a setting of the module that differs from earlier `settings_of`, or "".

    >>> before = settings_of(net := nn.Sequential(nn.Dropout(0.5)))
    >>> net[0].p = 0.1
    >>> changed_setting(before, net)
    '0.p'
    """
    return next((name for name, value in settings_of(module).items() if before.get(name) != value), "")


def summary(value: Any, depth: int = 3) -> Any:
    """The numbers, texts and function names in a value, in a form that is equal for its copies; else None."""
    if isinstance(value, SCALARS):
        return None if value is None else repr(value)   # NaN does not equal itself
    if isinstance(value, (FunctionType, BuiltinFunctionType, type)):
        return value.__qualname__
    kind = type(value)
    if isinstance(value, (list, tuple)):
        value = dict(enumerate(value[:MAX_ITEMS]))
    elif not isinstance(value, (dict, nn.Module)) and (is_user_code(kind.__module__)
                                                       or kind.__name__.endswith("Namespace")):
        value = attributes(value)
    if not (depth and isinstance(value, dict) and len(value) <= MAX_ITEMS):
        return None
    members = {key: summary(item, depth - 1) for key, item in [*value.items()] if isinstance(key, (str, int))}
    return {key: item for key, item in members.items() if item is not None} or None
