"""The smallest changes that make an experiment run while it keeps the user's choice."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ....core.spec.part import parts_in
from ....core.spec.problem import Problem
from ....experiments.editing import edit, replace
from ....experiments.experiment import Experiment, Unchecked
from ....experiments.methods.recipes import defining, is_method
from ....experiments.methods.swap import METHOD, separate, swap
from ....experiments.recipes import BOOK
from ....experiments.supplied import is_supplied
from ....parts.partition.dirichlet import Dirichlet
from ....parts.task.benchmarks.medical import HeartDisease
from ....parts.task.benchmarks.shipped import Digits
from .main_controls import clients_path
from .trial import USUAL
from .verdict import awaits_download

MOST = 3   # ways that fit on the screen
CLIENT_COUNTS = (10, 20, 50, 5, 100)
IMAGES = Experiment(task=Digits(), partition=Dirichlet())


def ways_out(wanted: Experiment, problems: Sequence[Problem], accept: Callable[[Experiment], bool],
             slot: str = "") -> list[Experiment]:
    """Search for experiments close to one that cannot run.

    Single changes that leave the method intact are tried first. If none is enough, the search begins at an experiment
    that is known to run, and restores as many of the user's settings as possible.

    Args:
        wanted: What the user asked for. Its parts need not fit together.
        problems: Why it cannot run.
        accept: Whether an experiment runs and has the user's choice.
        slot: The slot that holds that choice, if known.

    Returns:
        Up to three experiments, the smallest change first.
    """
    def attempt(start: Experiment, changes: dict[str, Any]) -> Experiment | None:
        try:
            new = edit(start, changes) if METHOD in changes else replace(start, changes)
        except Exception:   # noqa: BLE001   a user's validator may raise anything
            return None
        if is_supplied(wanted.task) and not is_supplied(new.task):   # own data matter more than any choice
            return None
        intact = new.name != wanted.name or _kept_of_recipe(new) >= _kept_of_recipe(wanted)
        return new if intact and not awaits_download(new) and accept(new) else None

    found: dict[str, Experiment] = {}   # by what changes: one number of clients is enough
    for change in _single_changes(wanted, problems):
        if len(found) < MOST and (what := " ".join(change)) not in found and (new := attempt(wanted, change)):
            found[what] = new
    if found:
        return [*found.values()]
    for anchor in _anchors(wanted, slot):
        if new := attempt(anchor, {slot: getattr(wanted, slot)} if slot else {}) or attempt(anchor, {}):
            setting = separate(wanted)[1]
            for name in 2 * [*Experiment.model_fields][1:]:   # restoring one slot may make room for an earlier one
                if getattr(new, name) != getattr(wanted, name):
                    new = (attempt(new, {name: getattr(wanted, name)})
                           or attempt(new, {METHOD: new.method, name: getattr(setting, name)}) or new)
            return [new if wanted.name in BOOK else attempt(new, {"name": wanted.name}) or new]
    return []


def _kept_of_recipe(e: Experiment) -> set[str]:
    """The slots in which an experiment still has what defines the recipe that it is named after."""
    if not is_method(e.name):
        return set()
    recipe, parts = BOOK[e.name].experiment, separate(e)[0]
    return ({slot for slot, part in separate(recipe)[0].items() if type(parts.get(slot)) is type(part)}
            | {slot for slot in defining(e.name).keys() & {*Experiment.model_fields} - {"partition"}
               if type(getattr(e, slot)) is type(getattr(recipe, slot))})


def unchecked(e: Experiment, changes: dict[str, Any]) -> Experiment | None:
    """The experiment with changes that need not fit together; None if a value is invalid on its own."""
    try:
        if METHOD in changes:   # without the values that it cannot keep
            e, _, changes = swap(e, changes)
            return replace(e, changes, Unchecked)
        return edit(e, changes, Unchecked)
    except Exception:   # noqa: BLE001
        return None


def _single_changes(e: Experiment, problems: Sequence[Problem]) -> Iterator[dict[str, Any]]:
    """The parts' own fixes, then the default for each slot at fault, and other data last."""
    slots = [*dict.fromkeys(path.partition(".")[0] for problem in problems for path in problem.paths)]
    for problem in problems:
        yield from problem.changes
    for slot in slots:
        if slot not in ("task", "partition") and slot in Experiment.model_fields:
            yield {slot: getattr(USUAL, slot)}
            yield {slot: getattr(USUAL, slot), METHOD: e.method}
    if count := clients_path(e.partition):
        yield from ({count: clients} for clients in CLIENT_COUNTS if "task" not in slots or count in problems[0].paths)
    if "partition" in slots:
        for name in ("dirichlet", "iid", "natural"):
            yield {"partition": {"part": name} | ({} if name == "natural" else {"clients": e.stated_clients or 10})}
    if "task" in slots:
        others = (USUAL.task, IMAGES.task) if count else (HeartDisease(), USUAL.task, IMAGES.task)   # it names clients
        yield from ({"task": task} for task in others if type(task) is not type(e.task))


def _anchors(wanted: Experiment, slot: str) -> Iterator[Experiment]:
    """Experiments that run and may have room for the choice: its method, the defaults, the recipes with its part."""
    if wanted.name in BOOK:
        yield BOOK[wanted.name].experiment
    yield from (USUAL, IMAGES)
    chosen = {type(part) for part in parts_in(USUAL.model_copy(update={slot: getattr(wanted, slot)}))} if slot else ()
    if special := {*chosen} - {type(part) for part in parts_in(USUAL)}:
        recipes = (entry.experiment for entry in BOOK.values())
        yield from [e for e in recipes if special <= {type(part) for part in parts_in(e)}][:MOST]
