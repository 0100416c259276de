"""What becomes of an experiment's name, and what the user is told, when an edit removes its method."""

from __future__ import annotations

from typing import Any

from ...core.errors import BadInput
from ...core.spec.part import Part, parts_in
from ...core.text import listed
from ..editing import Changes, edit, lost_classes
from ..experiment import Experiment
from ..labels import value_label
from ..paths import has_path, value_at
from .algorithm import SHARED_SLOTS, as_method
from .identity import CHOSEN_SLOTS, core_method
from .swap import has_default_name, name_for, separate


def removed_slots(e: Experiment, changes: Changes, new: Experiment) -> list[str]:
    """The slots in which a new value of the setting has displaced a part of the method."""
    before = separate(e)[0]
    gone = before.keys() - separate(new)[0].keys()
    if "correct" in gone and "local" not in before and "local.correct" not in changes:
        gone.add("local")
    shared = (*SHARED_SLOTS, "encode") if new.encode.sums else SHARED_SLOTS
    return [slot for slot in shared if slot in gone and slot in changes]


def removal_notice(e: Experiment, changes: Changes, new: Experiment) -> str:
    """See `editing.removal`."""
    slots = removed_slots(e, changes, new)
    if not slots:
        return ""
    values = " and ".join(f"{slot} = {value_label(getattr(new, slot))}" for slot in slots)
    return (
        f"{as_method(e.method).label} was removed, because it cannot be kept with the new {values}. "
        f"The method is now {as_method(new.method).label}. To choose one yourself, change the method too."
    )


def dropped_choices_notice(e: Experiment, changes: Changes, new: Experiment) -> str:
    """A sentence on the user's aggregator, codec or mitigation that a new method has removed; "" if there is none.

    A recipe's or a named method's own parts were no choice of the user's, and a part that is added now replaces it.
    """
    from ..recipes import BOOK  # imports every part

    named = {path.partition(".")[0] for path in changes}
    gone = _added_slots(e) - _added_slots(new) - named
    recipe = BOOK[e.name].experiment if e.name in BOOK else Experiment()
    slots = [slot for slot in CHOSEN_SLOTS if slot in gone]
    slots = [slot for slot in slots if getattr(e, slot) not in (getattr(recipe, slot), getattr(new, slot))]
    if not slots:
        return ""
    values = listed([f"{slot} = {getattr(e, slot)!r}" for slot in slots])
    try:
        edit(e, {**changes, **{slot: getattr(e, slot) for slot in slots}})
    except BadInput:
        return f"The new method has removed {values}, with which it cannot be combined."
    arguments = ", ".join(f"{slot}=experiment.{slot}" for slot in slots)
    return f"The new method has removed {values}. To keep that, write changed(method=..., {arguments})."


def _added_slots(e: Experiment) -> set[str]:
    """Those whose parts stand beside the method, without belonging to it."""
    return separate(e)[0].keys() - core_method(e).slots


def name_after(e: Experiment, new: Experiment) -> str:
    """The name of an edited experiment. That of a method is dropped once something that defines it is gone."""
    if not has_default_name(e):
        return e.name
    from ..recipes import BOOK  # imports every part
    from .recipes import defining, is_method

    lost = lost_classes(e, new)
    if e.name not in BOOK:
        is_gone = bool(_method_classes(e) & lost)
    elif is_method(e.name):  # an addition, such as the median beside FedProx, does not count
        left = [path for path, value in defining(e.name).items() if _has(e, path, value) and not _has(new, path, value)]
        is_gone = bool(left or _method_classes(BOOK[e.name].experiment) & lost)
    else:
        is_gone = False
    if not is_gone:
        return e.name
    method = as_method(new.method)
    name = name_for(method)
    return name if name in BOOK or "local" in method.parts else method.recipe


def _has(e: Experiment, path: str, value: Any) -> bool:
    """Whether the setting has a number, or a part with whatever arguments."""
    setting = separate(e)[1]
    if isinstance(value, Part):
        return type(value) in map(type, parts_in(setting))
    return has_path(setting, path) and value_at(setting, path) == value


def _method_classes(e: Experiment) -> set[tuple[str, str]]:
    parts, setting = separate(e)
    outermost = [part for value in parts.values() for part in (value if isinstance(value, tuple) else [value])]
    shared = {type(part) for part in parts_in(setting)}
    return {(part.slot, type(part).name) for part in outermost if type(part) not in shared}
