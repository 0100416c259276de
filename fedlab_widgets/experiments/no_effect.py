"""Warnings about what the user has written in a part, but what a run would not use."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..core.spec.part import Part
from ..core.spec.problem import Problem
from ..core.user_code.user_objects import is_custom_class, user_defines

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .experiment import Experiment


def warnings_of(part: Part, path: str, plan: Plan) -> Iterator[str]:
    """Yield the part's own remarks, and a warning for each field and function of it that has no effect."""
    remarks = [*part.remarks(plan)]
    yield from remarks
    unused = dict(_unused_fields(part, path))
    yield from unused.values()
    for name, neutral in () if is_custom_class(part) else part.moot(plan.experiment).items():
        is_set = getattr(part, name) not in (neutral, type(part).model_fields[name].default)
        if is_set and name not in unused and not any(name in remark for remark in remarks):
            yield Problem(f"{path}.{name} = {getattr(part, name)!r:.60} has no effect with the other settings",
                          f"see help({part._title}) for when it applies", f"{path}.{name}")
    if is_custom_class(part):
        from ..core.user_code.hook_names import uncalled_functions  # other runs do not need it

        cls = type(part)
        yield from uncalled_functions(cls, [name for name in dir(cls) if callable(getattr(cls, name, None))])


def evaluation_warnings(e: Experiment) -> Iterator[Problem]:
    """Yield a warning for each evaluation setting that needs another one."""
    needs = {}
    if e.evaluate.patience is None:
        needs["min_delta"] = "evaluate.patience"
    if e.adaptation_steps is None:
        needs |= dict.fromkeys(("adapt_lr", "adapt_shots"), "schedule.unseen")
    for name, needed in needs.items():
        if (value := getattr(e.evaluate, name)) != type(e.evaluate).model_fields[name].default:
            yield Problem(f"evaluate.{name} = {value!r} has no effect", f"set {needed} too", f"evaluate.{name}")


def _unused_fields(part: Part, path: str) -> Iterator[tuple[str, Problem]]:
    fields, given = type(part).model_fields, part.model_fields_set
    if is_custom_class(part) and not user_defines(part, "only_with"):   # a subclass may use the fields in its own way
        return
    for name, (switch, *values) in part.only_with.items():
        if not fields.keys() >= {name, switch}:
            continue
        value, now = getattr(part, name), getattr(part, switch)
        # A default counts if the user wrote it. Copies and JSON name every field, and so the switch as well.
        is_set = value != fields[name].default or name in given and switch not in given
        if not is_set or now in values or bool(now) in values:
            continue
        at, choices = f"{path}.{switch}", [each for each in values if isinstance(each, str)]
        if choices:
            fix = f"set {at} to {' or '.join(map(repr, choices))}"
        else:
            fix = f"set {at} too" if values == [True] else "remove one of them"
        yield name, Problem(f"{path}.{name} = {value!r:.60} has no effect with {at} = {now!r:.60}", fix,
                            (f"{path}.{name}", at))   # without `changes`, which the lab would apply unasked
