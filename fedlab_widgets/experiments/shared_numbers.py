"""The numbers that two entries of a menu have in common, such as the clipping norm of two privacy mechanisms."""

from __future__ import annotations

from collections.abc import Collection

from ..core.errors import BadInput
from ..core.spec.part import Part
from .experiment import Experiment


def chosen_part(e: Experiment, slot: str) -> tuple[str, Part] | None:
    """The path and the part in a slot, unless it has none or several."""
    match getattr(e, slot):
        case Part() as part:
            return slot, part
        case (Part() as part,):
            return f"{slot}.0", part
    return None


def shared_numbers(part: Part, other: type[Part]) -> dict[str, float]:
    """A part's numbers that another class of its slot has too. With another default, a name may mean something else."""
    if part.slot != other.slot:
        return {}
    own, others = type(part).model_fields, other.model_fields
    numbers = {name: value for name, value in part if type(value) in (int, float) and name in others}
    return {name: value for name, value in numbers.items() if own[name].default == others[name].default}


def kept_numbers(part: Part, new: type[Part], given: Collection[str]) -> dict[str, float]:
    """The edited numbers that stay when a menu replaces a part; none if the new class refuses them.

    Args:
        part: The menu's present entry.
        new: The class that replaces it.
        given: Fields that get their values elsewhere. They and their alternatives are left out.
    """
    taken = set(given).union(*(names for names in new.alternatives if set(given) & set(names)))
    shared = shared_numbers(part, new).items()
    kept = {name: value for name, value in shared if name not in taken and value != new.model_fields[name].default}
    try:
        if kept:
            new(**kept)
    except BadInput:
        return {}
    return kept
