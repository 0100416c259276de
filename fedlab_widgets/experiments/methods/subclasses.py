"""Runs the hooks of `class Mine(fl.FedProx)`.

An experiment stores only parts. So such a class gets an `fl.Method` of the same name and settings, which stands in the
slot `local` beside the parent's parts, and calls the user's hooks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from copy import copy
from inspect import isfunction
from typing import TYPE_CHECKING, Any, ClassVar

from torch import Tensor

from ...core.errors import BadInput
from ...core.spec.problem import Problem
from ...core.user_code.hook_names import (
    AGGREGATE_FORMS,
    fits_aggregate_hook,
    is_being_unpickled,
    takes_server,
    uncalled_functions,
)
from ...core.user_code.signatures import accepts
from ...parts.method.aggregate_hook import with_aggregator
from ...parts.method.base import HOOKS, Method
from .algorithm import Algorithm, is_mean, label_of
from .hooks import RUNNING, Hooks
from .swap import separate

if TYPE_CHECKING:
    from ...engine.plan import Plan

AGGREGATE = "_aggregate_hook"   # where a class keeps that hook, since `aggregate` is one of its fields


class CallsHooks:
    """What the generated `fl.Method` adds to its base class."""

    owner: ClassVar[type[Algorithm]]

    @classmethod
    def of(cls, method: Algorithm) -> Any:
        return cls(**{stored: getattr(method, name) for name, stored in _stored_names(cls.owner).items()})

    @property
    def written_as(self) -> Algorithm:
        return self.owner.model_construct(**{name: vars(self)[stored]
                                             for name, stored in _stored_names(self.owner).items()})

    @property
    def method_parts(self) -> dict[str, Any]:
        return self.written_as.defined()

    def remarks(self, plan: Plan) -> Iterator[str]:
        found = separate(plan.experiment)[0]
        for slot, part in self.method_parts.items():
            is_aggregator = is_mean(part) or getattr(part, "is_hook", False)   # whose weights are free to choose
            if not is_aggregator and any(each not in _listed(found.get(slot)) for each in _listed(part)):
                yield Problem(f"the hooks of {self.written_as!r} run without its {label_of(part)}, or with other "
                              "arguments", 'give it as method, and change its arguments by paths such as "method.mu"')


def hooks_class(owner: type[Algorithm]) -> Any:
    """The `fl.Method` that calls the hooks of a user's class; None if it has none. Raises BadInput if one cannot."""
    if is_being_unpickled():
        return None
    for problem in uncalled_functions(owner, HOOKS):
        raise BadInput(problem)
    members: dict[str, Any] = {}
    for hook, arguments in HOOKS.items():
        if hook in owner.model_fields or not callable(function := getattr(owner, hook)):
            continue
        if not accepts(function, 2 + arguments.count(",")):
            raise BadInput(f"{owner.__name__}.{hook} has other arguments than it is called with; write "
                           f"def {hook}(self, {arguments})")
        if function is not getattr(Hooks, hook):
            members[hook] = _calling(hook)
    _adopt_aggregate(owner)
    if hasattr(owner, AGGREGATE):
        members["aggregate"] = _aggregate_replies if takes_server(getattr(owner, AGGREGATE)) else _aggregate
    return _method_class(owner, members) if members else None


def _adopt_aggregate(owner: Any) -> None:
    """Make a hook of `def aggregate(self, ...)`, which pydantic takes for the default of that field."""
    field = copy(owner.model_fields["aggregate"])
    function = field.default
    if not isfunction(function) or accepts(function, 2):   # without `self`, it is a valid aggregator
        return
    if not fits_aggregate_hook(function):
        raise BadInput(f"{owner.__name__}.aggregate has other arguments than that hook; write {AGGREGATE_FORMS}, or "
                       "rename it")
    setattr(owner, AGGREGATE, function)
    owner.brings = with_aggregator(owner.brings)
    field.default = None
    owner.model_fields["aggregate"] = field
    owner.model_rebuild(force=True, raise_errors=False)


def _aggregate(self: Any, updates: Tensor, weights: Tensor) -> Any:
    return _calling(AGGREGATE)(self, updates, weights)


def _aggregate_replies(self: Any, server: Any, replies: Any) -> Any:
    return _calling(AGGREGATE)(self, server, replies)


def _method_class(owner: type[Algorithm], hooks: dict[str, Any]) -> type:
    fields = {stored: copy(owner.model_fields[name]) for name, stored in _stored_names(owner).items()}
    declared = {name: getattr(owner, name) for name in Hooks.__annotations__ if hasattr(owner, name)}
    return type(owner.__name__, (CallsHooks, Method), {
        "__module__": owner.__module__, "__qualname__": f"{owner.__qualname__}.hooks_class", "__doc__": owner.__doc__,
        "__annotations__": {"owner": ClassVar} | {name: field.annotation for name, field in fields.items()},
        "owner": owner, **fields, **declared, **hooks})


def _stored_names(owner: type[Algorithm]) -> dict[str, str]:
    """For each setting of the class, its name in the `fl.Method`, where FedAdam's `lr` would mean the clients'."""
    return {name: f"method_{name}" if hasattr(Method, name) or name in owner._targets().keys() & Method.model_fields
            else name for name in owner.model_fields if name not in Algorithm.model_fields}


def _calling(hook: str) -> Callable[..., Any]:
    def call(self: Any, *arguments: Any) -> Any:
        method = self.written_as
        for name in Method.model_fields.keys() & _stored_names(self.owner).values():
            del vars(method)[name]   # `Hooks` then reads the round's value
        vars(method)[RUNNING] = self
        return getattr(method, hook)(*arguments)

    return call


def _listed(value: Any) -> tuple[Any, ...]:
    return value if isinstance(value, tuple) else (value,)
