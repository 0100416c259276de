"""Which parts define an experiment's method, and which the user chose beside it.

The first leave with the method, and the others stay. The same part can be either: Krum defines the recipe "krum", but
is a choice in `Experiment(aggregate=Krum())`. So an experiment remembers which of them came with its method. A baseline
also remembers which slots it has omitted, so that no federated method is derived from it without them.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from ...core.spec.auto import with_computed
from ...core.spec.problem import PrivacyProblem, Problem
from ...core.user_code.user_objects import implements
from ...parts.aggregate.mean import BOUNDED_MEAN, Mean
from ...parts.fairness.base import sends_statistics
from ..changes import FROM_METHOD, OMITTED, noting
from ..editing import METHOD, Changes, replace
from ..experiment import Experiment, Unchecked, from_method, part_key
from ..incompatibilities import misfits
from ..labels import table
from ..no_effect import ON_UPDATES
from .algorithm import ADDITIONS, Algorithm, as_method
from .identity import USUAL, core_method
from .swap import replaced, separate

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
    defining = from_method(e) | _inseparable(e)
    found = {}
    for slot in (slot for slot in CHOICE_SLOTS if slot in parts):
        if isinstance(parts[slot], tuple):
            found[slot] = tuple(part for part in parts[slot] if part_key(part) not in defining)
        elif part_key(parts[slot]) not in defining and _stands_alone(setting, slot, parts[slot]):
            found[slot] = parts[slot]
    return {slot: part for slot, part in found.items() if part != ()}


def remembering(e: Experiment, kinds: Set[str]) -> Experiment:
    """A copy which knows that these kinds of parts came with its method."""
    ambiguous = keys_of(_could_be_chosen(e)) & kinds
    own_rules = keys_of({slot: getattr(e, slot) for slot in replaced(e)}) & kinds
    return noting(e, FROM_METHOD, own_rules | (ambiguous and ambiguous - _inseparable(e)))


def from_recipe(e: Experiment) -> frozenset[str]:
    """What `from_method` would be if the experiment's method were that of the built-in recipe with its name."""
    if e.name not in table("methods")["methods"] or not (_could_be_chosen(e) or replaced(e)):
        return frozenset()
    from ..recipes.book import BUILT_IN  # imports every part

    return from_method(remembering(e, from_method(BUILT_IN[e.name].experiment)))


def _could_be_chosen(e: Experiment) -> dict[str, Any]:
    return {slot: part for slot, part in separate(e)[0].items() if slot in CHOICE_SLOTS}


def keys_of(parts: dict[str, Any]) -> set[str]:
    """The kinds of these parts, of which a slot may have several or none."""
    lists = [value if isinstance(value, tuple) else [value] for value in parts.values() if value is not None]
    return {part_key(part) for each in lists for part in each}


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


def with_omissions(
    e: Experiment, setting: Experiment, method: Algorithm, named: Changes
) -> tuple[Experiment, list[Problem]]:
    """The setting that a new method gets, and the choices that it would lack although the user expects them.

    Args:
        e: The experiment before the edit, which may be a baseline.
        setting: Its setting and chosen parts after the edit.
        method: The new method.
        named: The slots that the edit names, with their values.
    """
    earlier = vars(e).get(OMITTED, frozenset()) - named.keys()
    if method._federates:
        return noting(setting, OMITTED, frozenset()), [_lacking(method, slot) for slot in sorted(earlier)]
    changes = _omitted_by_baseline(setting, method.parts["distribute"].pools)
    new = replace(setting, changes, Unchecked)
    emptied = {slot for slot in changes if getattr(new, slot) != getattr(setting, slot)}
    if "privatise" in emptied and setting.aggregate == Mean(**BOUNDED_MEAN):  # nobody chose it
        emptied.remove("aggregate")
    new = noting(new, OMITTED, earlier | emptied)
    if "privatise" not in emptied & named.keys():
        return new, []
    text = f"method = {method.label} sends no updates, so privatise = {setting.privatise!r} would protect nothing"
    fix = "leave it out, or make the baseline private with local=fl.SGD().private()"
    return new, [PrivacyProblem(text, fix, (METHOD, "privatise"), [{"privatise": None}])]


def _lacking(method: Algorithm, slot: str) -> Problem:
    text = f"method = {method.label} would run without the {slot} that the baseline has omitted"
    return Problem(text, f"derive it from the setting, or add {slot}=None", (METHOD, slot), [{slot: None}])


def _omitted_by_baseline(e: Experiment, pools: bool) -> dict[str, Any]:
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
