"""Warnings about what the user has written in a part, but what a run would not use."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..core.spec.part import Part
from ..core.spec.problem import Problem
from ..core.user_code.user_objects import is_custom_class

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .experiment import Experiment


def warnings_of(part: Part, path: str, plan: Plan) -> Iterator[str]:
    """Yield the part's own remarks, and a warning for each field and function of it that has no effect."""
    yield from part.remarks(plan)
    yield from unused_fields(part, path, plan.experiment)
    if is_custom_class(part):
        from ..core.user_code.hook_names import uncalled_functions  # other runs do not need it

        cls = type(part)
        yield from uncalled_functions(cls, [name for name in dir(cls) if callable(getattr(cls, name, None))])


def unused_fields(part: Part, path: str, e: Experiment) -> Iterator[Problem]:
    """Yield a warning for each inactive field that the user has set."""
    fields = type(part).model_fields
    for name, condition in part.inactive_fields(e).items():
        value, default = getattr(part, name), fields[name].default
        if value != default or name in part.model_fields_set and not _is_complete(part):
            yield Problem(f"{path}.{name} = {value!r:.60} has no effect", f"it applies only {condition}",
                          f"{path}.{name}")


def _is_complete(part: Part) -> bool:
    """Whether it names all fields that its JSON has, so that a named default says nothing about the user's wish."""
    return all(name in part.model_fields_set or field.json_schema_extra
               for name, field in type(part).model_fields.items())
