"""Noticing that a cell has redefined a function or class that an experiment still refers to."""

from __future__ import annotations

import inspect
import sys
from functools import partial
from itertools import islice
from typing import Any

from torch import nn

from .fingerprint import code_fingerprint, is_user_code


def outdated(value: Any) -> list[str]:
    """Names of the functions and classes in an object that have since been redefined with different code."""
    return sorted(old.__name__ for old in _definitions(value)
                  if (new := rebound(old)) is not old and code_fingerprint(new) != code_fingerprint(old))


def _definitions(value: Any, depth: int = 6) -> set[Any]:
    """The classes and functions that an object is built from: layers, wrapped datasets, losses and metrics."""
    if inspect.isfunction(value) or inspect.isclass(value):
        return {value}
    if isinstance(value, nn.Module):
        return {type(module) for module in value.modules()}
    if not depth or inspect.ismodule(value):
        return set()
    if isinstance(value, (list, tuple)):
        inner = value[:16]   # a list may hold every sample of a dataset
    else:
        inner = [value.func] if isinstance(value, partial) else [
            *islice((value if isinstance(value, dict) else getattr(value, "__dict__", {})).values(), 64)]
    return {type(value)}.union(*(_definitions(item, depth - 1) for item in inner))


def rebound(value: Any) -> Any:
    """What the name of a top-level function or class of the user's refers to now; any other value unchanged."""
    if not (inspect.isfunction(value) or inspect.isclass(value)) or not is_user_code(value.__module__):
        return value
    now = _namespace(value).get(value.__qualname__)
    is_class = inspect.isclass(value) and inspect.isclass(now) and now.__qualname__ == value.__qualname__
    return now if is_class or redefines(now, value) else value


def _namespace(value: Any) -> dict[str, Any]:
    """The variables among which a function or class was defined. A learner's file has its own, but is no module."""
    functions = [value]
    if inspect.isclass(value):
        members = filter(inspect.isfunction, vars(value).values())
        functions = [member for member in members if member.__qualname__.startswith(f"{value.__qualname__}.")]
    for function in functions:
        if value.__qualname__ in (variables := getattr(inspect.unwrap(function), "__globals__", {})):
            return variables
    return getattr(sys.modules.get(value.__module__), "__dict__", {})


def redefines(new: Any, old: Any) -> bool:
    """Whether two functions are separate definitions of one name. Lambdas and closures of one factory are not."""
    new, old = (inspect.unwrap(f) if inspect.isfunction(f) else None for f in (new, old))
    return (inspect.isfunction(new) and inspect.isfunction(old) and new.__name__ != "<lambda>"
            and (new.__module__, new.__qualname__) == (old.__module__, old.__qualname__)
            and new.__code__ is not old.__code__)
