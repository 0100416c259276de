"""Reading an experiment by dotted path, and the paths at which two differ."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ..core.spec.data_fields import shown
from ..core.spec.part import Part, Spec, catalogue, parts_named
from ..core.user_code.user_function import UserFunction
from .changes import OPTIMISER
from .experiment import Experiment

# Where the parts stand whose slot is not a field of the experiment itself.
NESTED_SLOTS = {"sampler": "schedule.sampler", "correct": "local.correct", "topology": "aggregate.topology",
                "oracle": "local.oracle", "evaluate": "evaluate.readings"}


def slot_path(slot: str) -> str:
    """The dotted path at which the parts of a slot stand."""
    return NESTED_SLOTS.get(slot, slot)


def value_at(spec: Any, path: str) -> Any:
    """The value at a dotted path. Raises AttributeError or IndexError where there is none."""
    for step in path.split("."):
        if getattr(spec, "holds_setting", "") == OPTIMISER and step not in type(spec).model_fields:
            spec = spec.optimiser_in_force if step in type(spec.optimiser_in_force).model_fields else spec
        if step in (keywords := _keywords(spec)):   # it may have the name of one of the part's methods
            spec = keywords[step]
        else:
            spec = spec[int(step)] if isinstance(spec, tuple) and step.isdigit() else getattr(spec, step)
    return spec


def owner_at(spec: Any, path: str) -> tuple[Any, str]:
    """What holds the value at a dotted path, and the last step of the path."""
    parent, _, name = path.rpartition(".")
    return value_at(spec, parent) if parent else spec, name


def has_path(spec: Any, path: str) -> bool:
    """Whether there is a value at a dotted path."""
    try:
        value_at(spec, path)
    except (AttributeError, IndexError):
        return False
    return True


def within(path: str, other: str) -> bool:
    """Whether a dotted path is the other one, or leads into it."""
    return f"{path}.".startswith(f"{other}.")


def clients_path(partition: Part, at: str = "partition") -> str:
    """The path of the number of clients; empty if the data determine it."""
    if "clients" in type(partition).model_fields:
        return f"{at}.clients"
    inner = getattr(partition, "of", None)
    return clients_path(inner, f"{at}.of") if isinstance(inner, Part) else ""


def shown_at(spec: Any, path: str, value: Any) -> Any:
    """A value for a dotted path, with only the shape of any data. The spec need not have that path."""
    parent, _, name = path.rpartition(".")
    if not parent or isinstance(value, dict) and "part" in value:
        return without_data(value)
    owners = [type(value_at(spec, parent))] if has_path(spec, path) else [
        cls for shelf in catalogue().values() for cls in shelf.values() if name in cls.model_fields]
    return shown(value, next(iter(owners), None), name)


def without_data(spec: Any) -> Any:
    """The JSON of a spec, with only the shape of any data. Parts that are not defined count as the user's."""
    if isinstance(spec, list):
        return [*map(without_data, spec)]
    if not isinstance(spec, dict):
        return spec
    if "part" not in spec:
        return {name: without_data(value) for name, value in spec.items()}
    owners = parts_named(spec["part"])
    return {name: without_data(value) if name in ("part", "title") or _holds_parts(value) else
            shown(value, next((cls for cls in owners if name in cls.model_fields), None), name)
            for name, value in spec.items()}


def _holds_parts(value: Any) -> bool:
    return any(isinstance(item, dict) and "part" in item for item in (value if isinstance(value, list) else [value]))


def _keywords(spec: Any) -> dict[str, Any]:
    return spec.keyword_values if isinstance(spec, UserFunction) else {}


def differences(base: Any, other: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """(path, value in other) of what differs: field by field in the same part, as a whole in another."""
    prefix = f"{path}." if path else ""
    are_experiments = isinstance(base, Experiment) and isinstance(other, Experiment)
    if are_experiments or type(base) is type(other) and isinstance(base, Spec):
        for name in type(base).model_fields:
            yield from differences(getattr(base, name), getattr(other, name), prefix + name)
        before = _keywords(base)
        yield from ((prefix + name, now) for name, now in _keywords(other).items() if before.get(name, now) != now)
    elif base != other:
        yield path, other
