"""Ways out when settings cannot be combined: the smallest changes that make an experiment run."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ..core.language import translate, translate_label
from ..core.spec.part import Part
from ..core.spec.problem import Problem
from ..parts.aggregate.mean import BOUNDED_MEAN
from ..parts.partition.dirichlet import Dirichlet
from ..parts.privatise.gaussian import CentralDP
from ..parts.privatise.local_noise import LocalDP
from ..parts.task.benchmarks.medical import HeartDisease
from ..parts.task.benchmarks.shipped import Digits
from .editing import METHOD, METHOD_SLOTS, Changes, edited, lost_classes, replace
from .experiment import Experiment, Unchecked
from .incompatibilities import misfits
from .labels import part_label
from .methods.algorithm import as_method, is_mean
from .methods.choices import chosen_parts, own_slots, without_choices
from .methods.identity import USUAL
from .methods.recipes import defining, is_method
from .methods.swap import separate
from .paths import clients_path
from .privacy_choice import are_few, budget_of, with_dp_sgd, with_own_noise, without_dp_sgd
from .recipes import BOOK
from .supplied import is_supplied

MOST = 3  # ways that fit on the screen
CLIENT_COUNTS = (10, 20, 50, 5, 100)
IMAGES = Experiment(task=Digits(), partition=Dirichlet())
Test = Callable[[Experiment], bool]
Attempt = Callable[..., Experiment | None]


class Resolution(NamedTuple):
    """One way out: the valid experiment, and a label such as "Keep Krum, use DP-SGD" if two choices clash."""

    label: str
    experiment: Experiment


class _Choice(NamedTuple):
    """A part or a method that could give way, the changes that remove it, and what then takes its place."""

    name: str
    slots: set[str]
    removal: Changes
    successor: str = ""
    is_privacy: bool = False


def resolutions(
    wanted: Experiment, problems: Sequence[Problem], runs: Test = bool, keeps: Test = bool, slot: str = ""
) -> Iterator[Resolution]:
    """Search for experiments close to one that cannot run, the smallest change first.

    Where choices clash, another privacy mechanism may keep both aims, or one of them gives way. Otherwise single
    settings change. If none is enough, the search begins at an experiment that runs, and restores what it can.

    Args:
        wanted: What the user asked for. Its parts need not fit together.
        problems: Why it cannot run.
        runs: Whether a valid experiment is acceptable, as on its data.
        keeps: Whether it still has the user's last choice, for which only another privacy mechanism may stand in.
        slot: The slot that holds that choice, if known.

    >>> wanted = Unchecked(aggregate="krum", privatise=CentralDP())
    >>> [way.label for way in resolutions(wanted, wanted.problems())]
    ['Keep Krum, use DP-SGD', 'Keep Central DP, use Mean', 'Keep Krum, remove Central DP']
    """

    def attempt(start: Experiment, changes: Changes, test: Test = keeps) -> Experiment | None:
        new = _completed(start, changes)
        keeps_data = new and (is_supplied(new.task) or not is_supplied(wanted.task))  # they matter more than any choice
        return new if new and keeps_data and test(new) and runs(new) else None

    at_fault = [*dict.fromkeys(path.partition(".")[0] for problem in problems for path in problem.paths)]
    parties = [choice for choice in _choices(wanted) if choice.slots & {*at_fault}]
    if len(parties) > 1 and (ways := [*_between(wanted, parties, attempt)]):
        yield from ways
        return
    found: set[str] = set()  # by what changes: one number of clients is enough
    for change in _single_changes(wanted, problems, at_fault, parties):
        what = " ".join(change)
        if len(found) < MOST and what not in found and (new := attempt(wanted, change)) and _is_intact(wanted, new):
            found.add(what)
            yield Resolution("", new)
    if not found and (new := _from_anchor(wanted, slot, attempt)):
        yield Resolution("", new)


def _completed(e: Experiment, changes: Changes) -> Experiment | None:
    """The changed experiment, if need be with what its privacy mechanism requires; None if it is not valid."""
    with suppress(Exception):  # a user's validator may raise anything
        new = edited(e, changes, Unchecked) if METHOD in changes else replace(e, changes, Unchecked)
        needs = {slot: part for slot, part in _needs(new).items() if getattr(new, slot) == getattr(USUAL, slot)}
        if new.privatise and is_mean(new.aggregate):
            needs["aggregate"] = new.aggregate.model_copy(update=BOUNDED_MEAN)
        return replace(new, needs if misfits(new) else {})
    return None


def _needs(e: Experiment) -> dict[str, Any]:
    """What the privacy mechanism needs of the codec and the aggregator."""
    example = e.privatise.example() if e.privatise else {}
    return {slot: part for slot, part in example.items() if slot in METHOD_SLOTS}


def _choices(e: Experiment) -> Iterator[_Choice]:
    """What could give way, with privacy last. The data, their partition and the model are never offered up."""
    for slot, value in chosen_parts(e).items():
        if isinstance(value, tuple):
            for part in value:
                yield _Choice(_name(part), {slot}, {slot: [other for other in getattr(e, slot) if other != part]})
        elif not is_mean(value):
            usual = getattr(USUAL, slot)
            yield _Choice(_name(value), {slot}, {slot: usual}, _name(usual) if usual else "")
    if slots := own_slots(e):
        label = translate_label(as_method(without_choices(e).method).label)
        yield _Choice(label, slots, {METHOD: USUAL.method}, as_method(USUAL.method).label)
    if e.encode.sums and "encode" not in _needs(e):
        yield _Choice(_name(e.encode), {"encode"}, {"encode": None}, is_privacy=True)
    if plain := without_dp_sgd(e.local):
        yield _Choice(_name(e.local.optimiser_in_force), {"local"}, {"local": plain}, is_privacy=True)
    if e.privatise:
        yield _Choice(_name(e.privatise), {"privatise"}, {"privatise": None}, is_privacy=True)


def _between(wanted: Experiment, parties: list[_Choice], attempt: Attempt) -> Iterator[Resolution]:
    """The ways out of a clash: another mechanism, without one party, or with only one of them."""
    others = " + ".join(party.name for party in parties if not party.is_privacy)
    for name, changes in _other_mechanisms(wanted) if others else ():
        if new := attempt(wanted, changes, bool):
            yield Resolution(translate("Keep {kept}, use {new}", kept=others, new=name), new)
            break
    groups = [[party] for party in parties]
    if len(parties) > 2:
        groups.insert(-1, parties[:-1])
    found: list[_Choice] = []
    for gone in groups:
        if any(party in found for party in gone):
            continue
        start = wanted
        for party in gone[:-1]:
            start = edited(start, party.removal, Unchecked)
        if new := attempt(start, gone[-1].removal):
            found += gone
            yield Resolution(_label([party for party in parties if party not in gone], gone), new)


def _other_mechanisms(e: Experiment) -> Iterator[tuple[str, Changes]]:
    """The name of each mechanism that could take over the budget, with the changes; the nearest first."""
    if e.privatise is None:
        if local := with_own_noise(e.local):
            name = translate("DP-SGD without shared noise")
            yield name, {"local": local}
            yield name, {"local": local, "encode": None}  # a secure sum rules out much
        if plain := without_dp_sgd(e.local):
            central = CentralDP(**budget_of(e.local.optimiser_in_force))
            yield _name(central), {"local": plain, "privatise": central}
        return
    shared = {name: value for name, value in e.privatise if name in CentralDP.model_fields and value is not None}
    if e.privatise.noise_added_by == "server" and not are_few(e.stated_clients):
        yield _name(CentralDP()), {"privatise": CentralDP(**shared)}
    if local := with_dp_sgd(e.local, **budget_of(e.privatise)):
        name = _name(local.optimiser_in_force)
        yield name, {"local": local, "privatise": None}
        # Distributed DP has brought secure aggregation, which rules out most aggregators.
        yield name, {"local": local, "privatise": None} | dict.fromkeys(_needs(e))
    if e.privatise.central:  # local DP fits any aggregator and optimiser, but seldom learns
        yield _name(LocalDP()), {"privatise": LocalDP(**shared)}


def _single_changes(
    e: Experiment, problems: Sequence[Problem], at_fault: list[str], parties: list[_Choice]
) -> Iterator[Changes]:
    """The parts' own fixes, then the default for each slot at fault, and other data last."""
    for problem in problems:
        yield from problem.changes
    yield from (party.removal for party in parties if party.is_privacy)
    for slot in at_fault:
        if slot not in ("task", "partition") and slot in Experiment.model_fields:
            yield {slot: getattr(USUAL, slot)}
            yield {slot: getattr(USUAL, slot), METHOD: e.method, "privatise": e.privatise}
    count = clients_path(e.partition)
    if count and ("task" not in at_fault or count in problems[0].paths):
        yield from ({count: clients} for clients in CLIENT_COUNTS)
    if "partition" in at_fault:
        yield from ({"partition": {"part": name, "clients": e.stated_clients or 10}} for name in ("dirichlet", "iid"))
        yield {"partition": "natural"}
    if "task" in at_fault:
        others = (USUAL.task, IMAGES.task) if count else (HeartDisease(), USUAL.task, IMAGES.task)  # it names clients
        yield from ({"task": task} for task in others if type(task) is not type(e.task))


def _is_intact(wanted: Experiment, new: Experiment) -> bool:
    """Whether an experiment that is still named after a recipe has as much of it as before."""
    return new.name != wanted.name or _kept_of_recipe(new) >= _kept_of_recipe(wanted)


def _kept_of_recipe(e: Experiment) -> set[str]:
    """The slots in which an experiment still has what defines the recipe that it is named after."""
    if not is_method(e.name):
        return set()
    recipe = BOOK[e.name].experiment
    parts = separate(e)[0]
    own = {slot for slot, part in separate(recipe)[0].items() if type(parts.get(slot)) is type(part)}
    of_setting = defining(e.name).keys() & Experiment.model_fields.keys() - {"partition"}
    return own | {slot for slot in of_setting if type(getattr(e, slot)) is type(getattr(recipe, slot))}


def _from_anchor(wanted: Experiment, slot: str, attempt: Attempt) -> Experiment | None:
    """The first experiment that runs with the choice, after as many of the user's settings as possible are restored."""

    def restored(e: Experiment, changes: Changes) -> Experiment | None:
        new = attempt(e, changes)
        return new if new and _is_intact(wanted, new) else None

    setting = separate(wanted)[1]
    for anchor in _anchors(wanted, slot):
        if new := restored(anchor, {slot: getattr(wanted, slot)} if slot else {}) or restored(anchor, {}):
            for name in 2 * [*Experiment.model_fields][1:]:  # restoring one slot may make room for an earlier one
                if getattr(new, name) != getattr(wanted, name):
                    beneath_method = {METHOD: new.method, name: getattr(setting, name)}
                    new = restored(new, {name: getattr(wanted, name)}) or restored(new, beneath_method) or new
            return new if wanted.name in BOOK else restored(new, {"name": wanted.name}) or new
    return None


def _anchors(wanted: Experiment, slot: str) -> Iterator[Experiment]:
    """Experiments that run and may have room for the choice: its method, the defaults, the recipes with its part."""
    if wanted.name in BOOK:
        yield BOOK[wanted.name].experiment
    yield from (USUAL, IMAGES)
    chosen = USUAL.model_copy(update={slot: getattr(wanted, slot)}) if slot else USUAL
    if special := lost_classes(chosen, USUAL):
        recipes = (entry.experiment for entry in BOOK.values())
        yield from [e for e in recipes if special.isdisjoint(lost_classes(chosen, e))][:MOST]


def _label(kept: list[_Choice], gone: list[_Choice]) -> str:
    names = " + ".join(choice.name for choice in kept)
    if len(gone) == 1 and gone[0].successor:
        return translate("Keep {kept}, use {new}", kept=names, new=gone[0].successor)
    return translate("Keep {kept}, remove {old}", kept=names, old=" + ".join(choice.name for choice in gone))


def _name(part: Part) -> str:
    return translate_label(part_label(part))
