"""What an edit would have to remove in order to succeed, and the name of an experiment that has lost its method."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.spec.part import Part, parts_in
from ...core.spec.problem import Problem, problems_of
from ..editing import METHOD, Changes, edited, lost_classes
from ..experiment import Experiment, part_key
from ..paths import has_path, value_at
from .algorithm import as_method
from .choices import chosen_parts, keys_of, own_parts, without_choices
from .swap import has_default_name, name_for, separate


def with_removals(e: Experiment, changes: Changes, error: BadInput, cls: type[Experiment]) -> list[Problem]:
    """The problems of a refused edit, the first with the removals that let it succeed; empty if there are none."""
    slots = [*chosen_parts(e)]
    if e.is_private:
        slots.append("privatise")
    if e.encode.sums:
        slots.append("encode")
    if own_parts(e):
        slots.append(METHOD)
    unnamed = {slot: None for slot in slots if slot not in changes}
    removals = [{slot: None} for slot in unnamed if _succeeds(e, {**changes, slot: None}, cls)]
    if not removals and len(unnamed) > 1 and _succeeds(e, {**changes, **unnamed}, cls):
        for slot in [*unnamed]:
            fewer = {other: None for other in unnamed if other != slot}
            unnamed = fewer if _succeeds(e, {**changes, **fewer}, cls) else unnamed
        removals = [unnamed]
    if not removals:
        return []
    first, *others = problems_of(error)
    code = " or ".join(", ".join(map(_as_code, removal)) for removal in removals)
    how = advice("removal", f"add {code}", removals=removals)
    fix = f"{first.fix}. " if first.fix else ""
    aim = "To remove what is in the way" if fix else "to remove what is in the way"
    return [type(first)(first.text, f"{fix}{aim}, {how}", first.paths, [*first.changes, *removals]), *others]


def _succeeds(e: Experiment, changes: Changes, cls: type[Experiment]) -> bool:
    with suppress(BadInput):
        edited(e, changes, cls)
        return True
    return False


def _as_code(slot: str) -> str:
    return "method=fl.FedAvg()" if slot == METHOD else f"{slot}=None"


def name_after(e: Experiment, new: Experiment) -> str:
    """The name of an edited experiment. That of a method is dropped once something that defines it is gone."""
    if not has_default_name(e):
        return e.name
    from ..recipes import BOOK  # imports every part
    from .recipes import defining, is_method

    lost = lost_classes(e, new)
    if e.name not in BOOK:
        is_gone = bool(_method_classes(without_choices(e)) & lost)
    elif is_method(e.name):  # an addition, such as the median beside FedProx, does not count
        left = [path for path, value in defining(e.name).items() if _has(e, path, value) and not _has(new, path, value)]
        is_gone = bool(left or _method_classes(BOOK[e.name].experiment) & lost)
    else:
        is_gone = False
    if not is_gone:
        return e.name
    method = as_method(without_choices(new).method)
    name = name_for(method)
    return name if name in BOOK or "local" in method.parts else method.recipe


def _has(e: Experiment, path: str, value: Any) -> bool:
    """Whether the setting has a number, or a part with whatever arguments."""
    setting = separate(e)[1]
    if isinstance(value, Part):
        return type(value) in map(type, parts_in(setting))
    return has_path(setting, path) and value_at(setting, path) == value


def _method_classes(e: Experiment) -> set[str]:
    parts, setting = separate(e)
    return keys_of(parts) - {*map(part_key, parts_in(setting))}
