"""Which parts define an experiment's method, and which the user chose beside it.

The first leave with the method, and the others stay. The same part can be either: Krum defines the recipe "krum", but
is a choice in `Experiment(aggregate=Krum())`. So an experiment remembers which of them came with its method, unless it
has the name of a recipe that tells.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from ...core.spec.auto import with_computed
from ...core.user_code.user_objects import implements
from ...parts.aggregate.mean import BOUNDED_MEAN, Mean
from ...parts.fairness.base import sends_statistics
from ..changes import FROM_METHOD
from ..editing import replace
from ..experiment import Experiment, Unchecked, part_key
from ..incompatibilities import misfits
from ..no_effect import ON_UPDATES
from .algorithm import ADDITIONS, as_method
from .identity import USUAL, core_method
from .swap import separate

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
    defining = vars(e).get(FROM_METHOD, frozenset()) | recipe_parts(e.name) | _inseparable(e)
    found = {}
    for slot in (slot for slot in CHOICE_SLOTS if slot in parts):
        if isinstance(parts[slot], tuple):
            found[slot] = tuple(part for part in parts[slot] if part_key(part) not in defining)
        elif part_key(parts[slot]) not in defining and _stands_alone(setting, slot, parts[slot]):
            found[slot] = parts[slot]
    return {slot: part for slot, part in found.items() if part != ()}


def remembering(e: Experiment, from_method: Set[str]) -> Experiment:
    """A copy which knows that these kinds of parts came with its method."""
    present = keys_of({slot: getattr(e, slot) for slot in CHOICE_SLOTS})
    new = e.model_copy()
    vars(new).pop(FROM_METHOD, None)
    if present & from_method and (untold := present & from_method - recipe_parts(e.name) - _inseparable(e)):
        vars(new)[FROM_METHOD] = frozenset(untold)
    return new


def keys_of(parts: dict[str, Any]) -> set[str]:
    """The kinds of these parts, of which a slot may have several or none."""
    lists = [value if isinstance(value, tuple) else [value] for value in parts.values() if value is not None]
    return {part_key(part) for each in lists for part in each}


def recipe_parts(name: str) -> set[str]:
    """The kinds of parts in the method of the recipe with this name, if there is one."""
    from ..recipes import BOOK  # imports every part

    return keys_of(separate(BOOK[name].experiment)[0]) if name in BOOK else set()


def without_choices(e: Experiment) -> Experiment:
    """The method alone on the setting, not validated."""
    chosen, setting = chosen_parts(e), separate(e)[1]
    rest = {slot: getattr(setting, slot) for slot in chosen}
    if "fairness" in chosen:
        rest["fairness"] = tuple(part for part in e.fairness if part not in chosen["fairness"])
    return with_computed(e, **rest)


def own_parts(e: Experiment) -> dict[str, Any]:
    """The parts that define the method, by slot."""
    return separate(without_choices(e))[0]


def own_slots(e: Experiment) -> set[str]:
    """The fields of the experiment that hold those parts."""
    return {"local" if slot == "correct" else slot for slot in own_parts(e)}


def omitted_by_baseline(e: Experiment, pools: bool) -> dict[str, Any]:
    """The changes that take out what a baseline without federation has no use for. It may pool the clients' data."""
    omitted: dict[str, Any] = dict.fromkeys((*ON_UPDATES, "probe"))
    on_samples = [part for part in e.fairness if part.post_processes or implements(part, "rows", "penalty")]
    for_groups = [part for part in on_samples if part.fair_between == "groups"]
    omitted["fairness"] = [part for part in for_groups if pools or not sends_statistics(part)]
    if e.attack and not implements(e.attack, "poison"):
        omitted["attack"] = None
    return omitted


def _inseparable(e: Experiment) -> set[str]:
    """The kinds of parts that a method in other slots brings, as FedBuff brings its mean."""
    core = core_method(e)
    found = keys_of(as_method(core.value).parts) if core.slots - {*CHOICE_SLOTS} else set()
    return found | keys_of(as_method(e.local).parts) if e.local.is_whole_method else found


def _stands_alone(setting: Experiment, slot: str, part: Any) -> bool:
    """Whether a part works without the method, as gossip does not. The bounded mean is what central DP has left."""
    plain = with_computed(USUAL, task=setting.task, partition=setting.partition)
    return part != Mean(**BOUNDED_MEAN) and not misfits(replace(plain, {slot: part}, Unchecked))
