"""Finds the hook `aggregate` of a method's class.

`Method` does not define it, because users' classes may have a helper or a setting of that name.
"""

from __future__ import annotations

from collections.abc import Iterator
from inspect import unwrap
from types import CodeType
from typing import TYPE_CHECKING, Any

from ...core.spec.part import Part
from ...core.spec.problem import Problem
from ...core.user_code.fingerprint import _names
from ...core.user_code.hook_names import _user_functions, fits_aggregate_hook
from ...core.user_code.state_sample import Sampler
from ..aggregate.method_aggregation import MethodAggregation

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from .base import Method

HOOK = "aggregate"
MAX_OBJECTS = 5000


def is_helper(cls: type) -> bool:
    """Whether `aggregate` is used by another function of the class, or by one that the class reaches."""
    own = [unwrap(function).__code__ for function in _user_functions(cls).values()]
    reached = Sampler().reachable(cls, MAX_OBJECTS, (CodeType,))
    others = (code for code in (*own, *reached) if isinstance(code, CodeType) and code.co_name != HOOK)
    return any(HOOK in _names(code, "LOAD_ATTR", "LOAD_CONST") for code in others)


def with_aggregator(parts: dict[str, Any]) -> dict[str, Any]:
    """A method's parts with the aggregator that calls its hook, and with the weights that they declare."""
    replaced = parts.get("aggregate")
    is_uniform = isinstance(replaced, (dict, Part)) and dict(replaced).get("weights") == "uniform"
    return parts | {"aggregate": MethodAggregation(weights="uniform" if is_uniform else "samples")}


def parts_of(cls: type, declared: dict[str, Any]) -> dict[str, Any]:
    """The declared `method_parts` of a class, and the aggregator if it has the hook."""
    if fits_aggregate_hook(getattr(cls, HOOK, None)) and not is_helper(cls):
        return with_aggregator(declared)
    return declared


def why_not_called(method: Method, e: Experiment) -> Iterator[Problem]:
    """Yield a problem if the method has a function that looks like the hook, but another aggregator runs."""
    cls, name = type(method), type(method).__name__
    if getattr(e.aggregate, "is_hook", False) or not fits_aggregate_hook(getattr(cls, HOOK, None)):
        return
    text = f"{name}.aggregate would not be called as a hook, because"
    if is_helper(cls):  # the use may also be of something else with that name
        fix = "rename it if it is a helper, and otherwise pass aggregate=fl.MethodAggregation()"
        yield Problem(f"{text} the class uses `aggregate` itself", fix, "aggregate")
    else:
        fix = f"pass method={name}() without another aggregator"
        yield Problem(f"{text} aggregate = {e.aggregate._title}", fix, "aggregate")
