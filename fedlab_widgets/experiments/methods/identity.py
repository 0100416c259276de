"""Which method an experiment has. Its name may say so, but its parts decide."""

from __future__ import annotations

from collections.abc import Set
from functools import lru_cache
from typing import Any, NamedTuple

from ...core.spec.part import Part
from ...core.spec.sharing import in_setting
from ..editing import METHOD_SLOTS, replace
from ..experiment import Experiment, Unchecked
from ..labels import EXAMPLES, table

USUAL = Experiment()
CHOSEN_SLOTS = ("fairness", "encode", "aggregate")  # those of a method that users also choose beside one
BASELINE = "-baseline"  # run folders store this ending of a name


class CoreMethod(NamedTuple):
    """A method without the parts that a user chose beside it, and the slots that it fills."""

    value: Any
    label: str
    slots: Set[str]


def core_method(e: Experiment) -> CoreMethod:
    """The named method or the user's own that an experiment has; FedAvg if its parts amount to no other."""
    from .algorithm import Algorithm, as_method  # these import parts that a first run does not need
    from .named import FedAvg

    value = e.method
    method = as_method(value)
    if isinstance(value, Part):  # with nothing beside it
        return CoreMethod(value, method.label, method.parts.keys())
    slots = method.defined().keys() | (method.parts.keys() & {"local"})
    if slots <= {*CHOSEN_SLOTS} and e.name != method.recipe:  # they were chosen as parts, in their own menus
        return CoreMethod(FedAvg(), FedAvg().label, frozenset())
    no_additions = {slot: field.default for slot, field in Algorithm.model_fields.items() if slot not in slots}
    core = method.model_copy(update=no_additions)
    is_one_part = slots == {"local"} and not (method.defined() or method.hooks_class)
    return CoreMethod(core.local if is_one_part else core, core.label, slots)


def label_of_parts(e: Experiment) -> str:
    """The method's label if the experiment has a default name, which does not follow its parts; otherwise ""."""
    if e.name not in (USUAL.name, *EXAMPLES):
        return ""
    has_usual_parts = all(getattr(e, slot) == getattr(USUAL, slot) for slot in METHOD_SLOTS)
    if has_usual_parts and not e.local.corrections and all(map(in_setting, (e.local, e.schedule, e.net))):
        return ""
    method = core_method(e)
    return method.label if method.slots else ""


def baseline_name(name: str) -> str:
    return name[:51] + BASELINE  # a name has at most 60 characters


@lru_cache(maxsize=64)
def with_method(name: str) -> Experiment:
    """The default experiment after a choice in the Method menu. A recipe that is only a scenario changes nothing."""
    if name == USUAL.name or name not in table("methods")["methods"]:
        return USUAL
    from .recipes import is_method, recipe_changes  # these import every part
    from .swap import swap

    if not is_method(name):
        return USUAL
    new, _, rest = swap(USUAL, recipe_changes(USUAL, name))
    return replace(new, rest, Unchecked)
