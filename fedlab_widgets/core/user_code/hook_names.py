"""Finds functions of a user's class that are meant as hooks but are none, or that replace a hook by accident."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from difflib import get_close_matches
from inspect import isfunction, isroutine, signature
from traceback import walk_stack
from types import FunctionType
from typing import Any

from pydantic import BaseModel

from ..errors import BadInput
from ..imports import PACKAGE
from .fingerprint import _names
from .signatures import accepts

METHOD_ARGUMENTS = {"server", "replies", "loader"}
HELPER_ARGUMENTS = {"model", "client", *METHOD_ARGUMENTS}
AGGREGATE_FORMS = "def aggregate(self, updates, weights) or def aggregate(self, server, replies)"
FLOWER_HOOKS = {"configure_fit": "before", "configure_train": "before", "fit": "train", "aggregate_fit": "aggregate",
                "aggregate_train": "aggregate"}


def is_being_unpickled() -> bool:
    """On its way to a worker a class is first created empty, and must then be neither checked nor registered."""
    return any("cloudpickle" in frame.f_globals.get("__name__", "") for frame, _ in walk_stack(None))


def fits_aggregate_hook(function: Any) -> bool:
    """Whether a value is a function with the arguments of either form of the hook `aggregate`."""
    return _requires(function, "updates", "weights") or takes_server(function)


def takes_server(function: Any) -> bool:
    return _requires(function, "server", "replies")


def _requires(function: Any, *names: str) -> bool:
    """Whether a value is a function that requires arguments of these names, and nothing else."""
    if not isroutine(function):
        return False
    arguments = [each for each in signature(function).parameters.values() if each.name != "self"]
    first, others = arguments[:len(names)], arguments[len(names):]
    return tuple(each.name for each in first) == names and all(each.default is not each.empty for each in others)


def uncalled_functions(cls: type, hooks: Collection[str]) -> Iterator[str]:
    """Yield a problem for each function that resembles a hook, and that the class does not call itself."""
    own = _user_functions(cls)
    is_method = hasattr(cls, "summed")
    hooks = [*hooks, "aggregate"] if is_method else hooks
    called = {name for function in own.values() for name in _names(function.__code__, "LOAD_ATTR", "LOAD_CONST")
              if name != function.__name__}
    for name, function in own.items():
        if name.startswith("_") or name in called or _inherited_from(cls, name):
            continue
        takes = signature(function).parameters.keys() & METHOD_ARGUMENTS
        callers = {"before", "after", "train", "personal"} if takes == {"loader"} else {"before", "after"}
        if name == "aggregate" and is_method:
            if fits_aggregate_hook(function):
                continue
            fix = f"write {AGGREGATE_FORMS}"
        elif name in FLOWER_HOOKS:
            fix = f"the corresponding hook of an fl.Method is {FLOWER_HOOKS[name]}"
        elif near := get_close_matches(name, [hook for hook in hooks if hook not in own], 1, cutoff=0.75):
            fix = f"did you mean {near[0]}?"
        elif takes and not callers.intersection(own, hooks):   # a hook may reach it through another function
            fix = "the hooks of an fl.Method are before, train, aggregate, after, personal, transmitted and summed"
        else:
            continue   # it may be meant for callers outside the class
        yield f"{cls.__name__}.{name} is not a hook, so a run does not call it (name a helper _{name}); {fix}"


def check_helper_names(cls: type) -> None:
    """Raises BadInput if a method's helper hides a member of a built-in class."""
    for name, function in _user_functions(cls).items():
        base = _inherited_from(cls, name)
        is_unused = base is BaseModel and not name.startswith("model_")   # deprecated, such as `validate` and `copy`
        if base is None or is_unused or name.startswith("__") or name == "sgd":   # only hooks call `sgd`
            continue
        if not _overrides(function, vars(base)[name]):
            raise BadInput(f"{cls.__name__}.{name} hides a member that a run uses for something else; rename it, as in "
                           f"my_{name}")


def _overrides(function: FunctionType, hidden: Any) -> bool:
    """Whether a function takes the arguments of the member that it hides, and not those of a method's helper."""
    if not isfunction(hidden):
        return False
    theirs = signature(hidden).parameters
    required = sum(each.default is each.empty and each.kind <= each.POSITIONAL_OR_KEYWORD for each in theirs.values())
    return accepts(function, required) and not signature(function).parameters.keys() & HELPER_ARGUMENTS - theirs.keys()


def _is_built_in(value: type | FunctionType) -> bool:
    return str(value.__module__).partition(".")[0] in (PACKAGE, "pydantic", "builtins")


def _user_functions(cls: type) -> dict[str, FunctionType]:
    return {name: member for base in reversed(cls.__mro__) if not _is_built_in(base)
            for name, member in vars(base).items() if isfunction(member) and not _is_built_in(member)}


def _inherited_from(cls: type, name: str) -> type | None:
    return next((base for base in cls.__mro__ if _is_built_in(base) and name in vars(base)), None)
