"""Which parts define an experiment's method, and which the user chose beside it.

The first leave with the method, and the others stay. The same part can be either: Krum defines the recipe "krum", but
is a choice in `Experiment(aggregate=Krum())`. An experiment is named after the method that it was given, which tells
them apart.
"""

from __future__ import annotations

from itertools import combinations
from typing import Any

from ...core.spec.auto import with_computed
from ...core.user_code.user_objects import implements
from ...parts.aggregate.mean import BOUNDED_MEAN, Mean
from ..editing import replace
from ..experiment import Experiment, Unchecked
from ..incompatibilities import misfits
from ..labels import table
from .algorithm import ADDITIONS, as_method
from .identity import CHOSEN_SLOTS, USUAL, core_method
from .swap import name_for, separate

CHOICE_SLOTS = (*sorted(ADDITIONS), "personalise")


def chosen_parts(e: Experiment) -> dict[str, Any]:
    """The aggregator, codec, mitigations and other parts that stand beside the method, by slot.

    >>> import fedlab_widgets as fl
    >>> chosen_parts(fl.recipe("krum").changed(encode=fl.Float16()))
    {'encode': Float16()}
    """
    parts, setting = separate(e)
    if not parts.keys() & CHOICE_SLOTS:
        return {}
    defining = _defining_classes(e)
    found = {}
    for slot in (slot for slot in CHOICE_SLOTS if slot in parts):
        if isinstance(parts[slot], tuple):
            found[slot] = tuple(part for part in parts[slot] if type(part) not in defining)
        elif type(parts[slot]) not in defining and _stands_alone(setting, slot, parts[slot]):
            found[slot] = parts[slot]
    return _beyond_name(e, {slot: part for slot, part in found.items() if part != ()})


def _without(e: Experiment, chosen: dict[str, Any]) -> Experiment:
    """The experiment without these of its parts, not validated."""
    setting = separate(e)[1]
    rest = {slot: getattr(setting, slot) for slot in chosen}
    if "fairness" in chosen:
        rest["fairness"] = tuple(part for part in e.fairness if part not in chosen["fairness"])
    return with_computed(e, **rest)


def without_choices(e: Experiment) -> Experiment:
    """The method alone on the setting, not validated."""
    return _without(e, chosen_parts(e))


def own_parts(e: Experiment) -> dict[str, Any]:
    """The parts that define the method, by slot."""
    return separate(without_choices(e))[0]


def own_slots(e: Experiment) -> set[str]:
    """The fields of the experiment that hold those parts."""
    return {"local" if slot == "correct" else slot for slot in own_parts(e)}


def omitted_by_baseline(e: Experiment) -> dict[str, Any]:
    """The changes that take out what acts on updates or compares clients. A baseline without federation has neither."""
    omitted: dict[str, Any] = dict.fromkeys(("aggregate", "encode", "server", "privatise", "probe"))
    for_groups = [part for part in e.fairness if part.fair_between == "groups"]
    omitted["fairness"] = [part for part in for_groups if part.post_processes or implements(part, "rows", "penalty")]
    if e.attack and not implements(e.attack, "poison"):
        omitted["attack"] = None
    return omitted


def _defining_classes(e: Experiment) -> set[type]:
    """Those of the parts that the named method, the user's own or the recipe brings."""
    from ..recipes import BOOK  # imports every part

    core = core_method(e)
    sources = [as_method(core.value).parts] if core.slots - {*CHOICE_SLOTS} else []
    if e.local.is_whole_method:
        sources.append(as_method(e.local).parts)
    if e.name in BOOK:
        sources.append(separate(BOOK[e.name].experiment)[0])
    values = [value for parts in sources for value in parts.values()]
    return {type(part) for value in values for part in (value if isinstance(value, tuple) else [value])}


def _stands_alone(setting: Experiment, slot: str, part: Any) -> bool:
    """Whether a part works without the method, as gossip does not. The bounded mean is what central DP has left."""
    plain = with_computed(USUAL, task=setting.task, partition=setting.partition)
    return part != Mean(**BOUNDED_MEAN) and not misfits(replace(plain, {slot: part}, Unchecked))


def _beyond_name(e: Experiment, found: dict[str, Any]) -> dict[str, Any]:
    """Without those that were given inside the method, as in `FedProx(aggregate=Median())`, and so are in its name."""
    if e.name in table("methods")["methods"]:
        return found
    for count in range(len(found), -1, -1):
        for slots in combinations(found, count):
            chosen = {slot: found[slot] for slot in slots}
            if name_for(as_method(_without(e, chosen).method)) == e.name:
                return chosen
    # The user's own name tells nothing. A server optimiser or personalisation may be a named method, like FedAdam.
    return {slot: part for slot, part in found.items() if slot in CHOSEN_SLOTS or not as_method(part).defined()}
