"""Ways out when settings cannot be combined, each labelled for a button: "Keep Krum, use DP-SGD"."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from ..core.errors import BadInput
from ..core.language import translate, translate_label
from ..core.spec.part import Part
from ..parts.aggregate.mean import BOUNDED_MEAN, Mean
from ..parts.privatise.gaussian import CentralDP
from ..parts.privatise.local_noise import LocalDP
from .editing import edit, replace
from .experiment import Experiment, Unchecked
from .labels import part_label
from .privacy_choice import are_few, budget_of, with_dp_sgd, with_own_noise, without_dp_sgd

# The slots that can give way. The data, their partition and the model are never offered up.
SLOTS = ("aggregate", "fairness", "local", "encode", "schedule", "distribute", "personalise", "server", "network",
         "attack", "probe", "privatise")


class Resolution(NamedTuple):
    """One way out of a conflict: a short label, and the valid experiment that it leads to."""

    label: str
    experiment: Experiment


class _Removal(NamedTuple):
    part: Part
    slot: str
    rest: Any   # the slot's value without the part


def resolutions(experiment: Experiment, changes: Mapping[str, Any]) -> list[Resolution]:
    """The ways to apply changes that conflict with each other or with the experiment.

    Args:
        experiment: The current, valid experiment.
        changes: Values by dotted path, as `Experiment.changed` takes them.

    Returns:
        The resolutions, first the one that keeps both aims with another mechanism, and last those that give up
        privacy. Empty if the changes can be applied as they are, if a value is invalid on its own, or if a part merely
        needs other parts that are missing.

    >>> import fedlab_widgets as fl
    >>> [way.label for way in resolutions(fl.Experiment(aggregate="krum"), {"privatise": fl.CentralDP(epsilon=3)})]
    ['Keep Krum, use DP-SGD', 'Keep Central DP, use Mean', 'Keep Krum, remove Central DP']
    """
    wanted = _wanted(experiment, changes)
    if wanted is None or _fitted(experiment, wanted):
        return []
    removals = [*_removals(wanted)]
    ways = [([removal], new) for removal in removals if (new := _fitted(experiment, _without(wanted, [removal])))]
    for kept in (removal for removal in removals if getattr(experiment, removal.slot) != wanted[removal.slot]):
        if all(kept in gone for gone, _ in ways):   # it conflicts with several parts at once
            ways += _keeping(experiment, wanted, [removal for removal in removals if removal != kept])
    parties = [removal for removal in removals if any(removal in gone for gone, _ in ways)]
    if len(ways) < 2:
        return []
    ways.sort(key=lambda way: any(removal.part.protected_unit for removal in way[0]))
    found = [Resolution(_label([party for party in parties if party not in gone], gone), new) for gone, new in ways]
    for mechanism, slots in _other_mechanisms(wanted):
        if new := _fitted(experiment, slots):
            others = _names([party.part for party in parties if not party.part.protected_unit])
            label = translate("Keep {kept}, use {new}", kept=others, new=mechanism)
            return [Resolution(label, new), *found] if others else found
    return found


def _wanted(experiment: Experiment, changes: Mapping[str, Any]) -> dict[str, Any] | None:
    """Every slot's value after the changes; None if one is invalid on its own."""
    try:
        return dict(edit(experiment, changes, Unchecked))
    except BadInput:
        return None


def _fitted(experiment: Experiment, slots: dict[str, Any]) -> Experiment | None:
    """The experiment with these slots, if need be with what its mechanism requires; None if they conflict."""
    attempts = [slots]
    if type(slots["aggregate"]) is Mean and slots["privatise"] is not None:
        attempts.append(slots | {"aggregate": slots["aggregate"].model_copy(update=BOUNDED_MEAN)})
    if needs := {slot: value for slot, value in _needs(slots["privatise"]).items() if slots[slot] == _default(slot)}:
        attempts.append(attempts[-1] | needs)
    for attempt in attempts:
        try:
            return replace(experiment, {slot: value for slot, value in attempt.items()
                                        if value != getattr(experiment, slot)})
        except BadInput:
            continue
    return None


def _removals(slots: dict[str, Any]) -> Iterator[_Removal]:
    """Every part that is not the default of its slot."""
    for slot in SLOTS:
        value, default = slots[slot], _default(slot)
        if isinstance(value, tuple):
            yield from (_Removal(part, slot, None) for part in value)
        elif slot == "local" and (plain := without_dp_sgd(value)):
            yield _Removal(value.optimiser_in_force, slot, plain)
        elif type(value) is not type(default):
            yield _Removal(value, slot, default)
    yield from (_Removal(part, "local", None) for part in slots["local"].corrections)


def _without(slots: dict[str, Any], removals: list[_Removal]) -> dict[str, Any]:
    slots = dict(slots)
    for part, slot, rest in removals:
        value = slots[slot]
        if isinstance(value, tuple):
            slots[slot] = tuple(other for other in value if other != part)
        elif part.slot != "correct":
            slots[slot] = rest
        elif hasattr(value, "correct"):
            slots[slot] = value.model_copy(update={"correct": tuple(c for c in value.correct if c != part)})
    return slots


def _keeping(experiment: Experiment, slots: dict[str, Any],
             others: list[_Removal]) -> list[tuple[list[_Removal], Experiment]]:
    """The way that removes as few of the other parts as possible, if there is one."""
    best = _fitted(experiment, _without(slots, others)) if len(others) > 1 else None
    if best is None:
        return []
    for spared in tuple(others):
        fewer = [removal for removal in others if removal != spared]
        if new := _fitted(experiment, _without(slots, fewer)):
            others, best = fewer, new
    return [(others, best)]


def _other_mechanisms(slots: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    """The name of each mechanism that could take over the budget, with the slots that result; the nearest first."""
    old = slots["privatise"]
    if old is None:
        if local := with_own_noise(slots["local"]):
            name = translate("DP-SGD without shared noise")
            yield name, slots | {"local": local}
            yield name, slots | {"local": local, "encode": _default("encode")}   # a secure sum rules out much
        if plain := without_dp_sgd(slots["local"]):
            central = CentralDP(**budget_of(slots["local"].optimiser_in_force))
            yield _names([central]), slots | {"local": plain, "privatise": central}
        return
    shared = {name: value for name, value in old if name in CentralDP.model_fields and value is not None}
    if old.noise_added_by == "server" and not are_few(dict(slots["partition"]).get("clients")):
        central = CentralDP(**shared)
        yield _names([central]), slots | {"privatise": central}
    if local := with_dp_sgd(slots["local"], **budget_of(old)):
        private = slots | {"local": local, "privatise": None}
        name = _names([local.optimiser_in_force])
        yield name, private
        # Distributed DP has brought secure aggregation, which rules out most aggregators.
        yield name, private | {slot: _default(slot) for slot in _needs(old)}
    if old.central:   # it fits any aggregator and optimiser, but seldom learns
        at_clients = LocalDP(**shared)
        yield _names([at_clients]), slots | {"privatise": at_clients}


def _needs(mechanism: Part | None) -> dict[str, Any]:
    """What a mechanism needs in the slots that can give way."""
    return {slot: value for slot, value in mechanism.example().items() if slot in SLOTS} if mechanism else {}


def _default(slot: str) -> Any:
    return Experiment.model_fields[slot].default


def _label(kept: list[_Removal], gone: list[_Removal]) -> str:
    names = _names([removal.part for removal in kept])
    ends_privacy = gone[0].slot == "local" and gone[0].part.protected_unit   # "use SGD" would not say so
    if len(gone) == 1 and gone[0].rest is not None and not ends_privacy:
        return translate("Keep {kept}, use {new}", kept=names, new=_names([gone[0].rest]))
    return translate("Keep {kept}, remove {old}", kept=names, old=_names([removal.part for removal in gone]))


def _names(parts: list[Part]) -> str:
    return " + ".join(translate_label(part_label(part)) for part in parts)
