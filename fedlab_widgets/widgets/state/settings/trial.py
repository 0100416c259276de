"""Tries changes on an experiment, and finds what else a refused part needs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import product
from typing import Any

from ....core.advice import advising
from ....core.errors import BadInput
from ....core.spec.part import Part
from ....core.spec.problem import Problem, problems_of
from ....experiments.editing import edit
from ....experiments.experiment import Experiment, Unchecked
from ....experiments.methods.identity import USUAL as USUAL
from ....experiments.paths import has_path, value_at
from ....experiments.supplied import supplied_in
from .language_model import following
from .screen_advice import ON_SCREEN

# The slots that say how clients train and what the server does, in the order of a round.
TRAINING = (
    "schedule",
    "distribute",
    "fairness",
    "local",
    "personalise",
    "encode",
    "network",
    "privatise",
    "aggregate",
    "server",
)
DATA = ("task", "partition", "rounds")  # what a part brings that works on one kind of data only
Changes = dict[str, Any]  # values by dotted path


@advising(ON_SCREEN)
def tried(e: Experiment, changes: Changes, fixed: Mapping[str, Any]) -> tuple[Experiment | None, str]:
    """The experiment with the changes and "", or None and the reason. The `fixed` values override the changes."""
    try:
        return edit(e, following(e, changes) | changes | dict(fixed)), ""
    except BadInput as error:
        first = problems_of(error)[0]
        return None, Problem(str(error), paths=first.paths, changes=first.changes)
    except Exception as error:  # noqa: BLE001   the validator of a user's part may raise anything
        return None, f"{', '.join(changes)} cannot be set: {type(error).__name__}: {error}"


def unchecked(e: Experiment, changes: Changes) -> Experiment | None:
    """The experiment with changes that need not fit together; None if a value is invalid, or cannot be kept."""
    try:
        return edit(e, changes, Unchecked)
    except Exception:  # noqa: BLE001   the validator of a user's part may raise anything
        return None


def lost_codec(e: Experiment, new: Experiment) -> Problem | None:
    """Secure aggregation and compression have a menu each but share a slot, so neither may replace the other."""
    if e.encode.sums == new.encode.sums or USUAL.encode in (e.encode, new.encode):
        return None
    return Problem(f"{new.encode._title} cannot be combined with {e.encode._title}", "remove one of them", "encode")


def slot_of(path: str) -> str:
    """The field of the experiment that a dotted path leads into."""
    return path.partition(".")[0]


def beside(now: Experiment, changes: Changes, fixed: Mapping[str, Any]) -> tuple[tuple[str, ...], Changes] | None:
    """Make a refused choice fit, with what a recipe that has the same part sets in other slots.

    It takes one slot if that is enough, and else as few as possible. The data change only for a part that knows none
    but its own. The default experiment counts as a recipe, since parts that need each other have no other way back.

    Returns:
        The other slots and all changes, or None.
    """

    def fits(extra: Changes) -> bool:
        return tried(now, changes | extra, fixed)[0] is not None

    # What a schedule has brought leaves with it. A recipe's might end the federation.
    if "distribute" not in changes and fits(broadcast := {"distribute": USUAL.distribute}):
        return ("distribute",), changes | broadcast
    recipes = _recipes_with(changes, extended=False) or _recipes_with(changes, extended=True)
    kept = {*map(slot_of, changes), *(slot for slot, part in now if supplied_in(part))}
    free = [slot for slot in (*TRAINING, "net") if slot not in kept]
    suits_data = not recipes or any(not e.task.apart or type(e.task) is type(now.task) for e in recipes)
    if suits_data and (extra := next(filter(fits, _single_slots(recipes, free)), None)):
        return tuple(extra), changes | extra
    for data, training in _combinations(now, recipes, kept, free, suits_data):
        if len(training | data) > 1 and fits(training | data):
            extra = data | _fewest(training, data, fits)
            # Otherwise it is a choice that can be made elsewhere.
            if len(extra) > 1 or tried(now, extra, fixed)[0] is None:
                return tuple(extra), changes | extra
    return None


def _recipes_with(changes: Changes, extended: bool) -> list[Experiment]:
    """Those that have the chosen parts. A part without a recipe fits where one that has `extended` it does."""
    from ....experiments.recipes import BOOK

    recipes = (recipe.experiment for recipe in BOOK.values())
    return [e for e in recipes if all(_has(e, path, choice, extended) for path, choice in changes.items())]


def _single_slots(recipes: list[Experiment], slots: list[str]) -> Iterator[Changes]:
    """Each part of the recipes that is not the default, once."""
    seen = []
    for e, slot in product(recipes, slots):
        extra = _differing(e, USUAL, [slot])
        if extra and extra not in seen:
            seen.append(extra)
            yield extra


def _combinations(
    now: Experiment, recipes: list[Experiment], kept: set[str], free: list[str], suits_data: bool
) -> Iterator[tuple[Changes, Changes]]:
    """What each recipe would change in the data and in the training: first on the present data, if they suit."""
    data_slots = [slot for slot in DATA if slot not in kept]
    for slots, e in product([[], data_slots] if suits_data else [data_slots], (*recipes, USUAL)):
        if slots and not (e.task.apart or now.task.apart):
            continue
        data = _differing(e, now, slots)
        if e.partition.splits_columns != now.partition.splits_columns and "partition" not in kept:
            data["partition"] = e.partition  # a vertical method and its partition need each other
        yield data, _differing(e, now, free)


def _fewest(training: Changes, data: Changes, fits: Callable[[Changes], bool]) -> Changes:
    """The changes to the training, without those that it can do without."""
    for slot in tuple(training):
        fewer = {other: part for other, part in training.items() if other != slot}
        if fits(fewer | data):
            training = fewer
    return training


def _has(e: Experiment, path: str, choice: Any, extended: bool = False) -> bool:
    """Whether an experiment has at a path the part that was chosen, or last added, or if `extended` a subclass."""
    choice = choice[-1] if isinstance(choice, list) and choice else choice
    name = choice.get("part") if isinstance(choice, dict) else getattr(choice, "name", choice)
    there = value_at(e, path) if has_path(e, path) else None
    parts = [part for part in (there if isinstance(there, tuple) else (there,)) if isinstance(part, Part)]
    if extended:
        return isinstance(name, str) and name in [vars(cls).get("name") for each in parts for cls in type(each).mro()]
    return isinstance(name, str) and name in [part.name for part in parts]


def _differing(e: Experiment, now: Experiment, slots: Iterable[str]) -> Changes:
    return {slot: getattr(e, slot) for slot in slots if getattr(e, slot) != getattr(now, slot)}
