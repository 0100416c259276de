"""What differs between two experiments, and why. Comparisons, the lab and sweeps only put this into words."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from functools import cached_property
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.spec.data_fields import shown
from ...core.spec.part import Part, paths_in
from ...core.spec.sharing import replaces_setting, shared_fields
from ...engine.build_world import splits_by_hash
from ...experiments.automatic import automatic_changes
from ...experiments.editing import METHOD, replace
from ...experiments.experiment import Experiment
from ...experiments.methods.algorithm import as_method
from ...experiments.methods.identity import CoreMethod, core_method, with_method
from ...experiments.methods.swap import separate
from ...experiments.paths import differences, has_path, value_at
from ...experiments.privacy_choice import without_dp_sgd
from ...experiments.shared_numbers import shared_numbers
from ...experiments.supplied import hidden_fields
from ...parts.task.arrays import kept_like
from ..report.run_names import method_name_of

# Fields that stay when their part is replaced, so that a change of one is a choice of its own.
KEPT = {"partition": ("clients",), "local": ("lr", "epochs", "steps", "batch")}
KEEP_NUMBERS = ("fairness", "privatise")  # slots whose parts hand all their common numbers on

Parts = dict[str, Any]  # a method's, by slot
Separated = tuple[Parts, Experiment]  # with its setting


class Cause(Enum):
    """Why a setting differs."""

    CHOICE = auto()
    METHOD = auto()  # it is one of the parts that make a method what it is
    RECIPE = auto()  # it comes with the name of a recipe, as DP-FedAvg's noise does
    AUTOMATIC = auto()  # it follows from "auto"
    REQUIREMENT = auto()  # another choice requires it


class Change(NamedTuple):
    """One setting's two values. The path "method" stands for a whole method, and "name" for a recipe.

    Attributes:
        path: The dotted path.
        before: The first experiment's value, with only the shape of any data.
        after: The second one's.
        owner: The class that has the field, in the second experiment.
        cause: Why the values differ.
    """

    path: str
    before: Any
    after: Any
    owner: Any = Experiment
    cause: Cause = Cause.CHOICE

    @property
    def field(self) -> str:
        """The last name in the path."""
        return next(step for step in reversed(self.path.split(".")) if not step.isdigit())


def setting_changes(before: Experiment, after: Experiment) -> list[Change]:
    """All that differs, apart from a name that the user gave. A new method or recipe comes first.

    >>> found = setting_changes(Experiment(), Experiment(server="adaptive", rounds=5))
    >>> [(change.path, change.cause.name) for change in found]
    [('method', 'CHOICE'), ('server', 'METHOD'), ('rounds', 'CHOICE')]
    """
    first, second = separate(before), separate(after)
    causes = _Causes((before, after), (first[0], second[0]))
    found = [change._replace(cause=causes.of(change)) for change in _of_slots(before, after, first, second)]
    if any(change.cause == Cause.METHOD for change in found):
        found.insert(0, Change(METHOD, *(method.value for method in causes.methods)))
    if any(change.cause == Cause.RECIPE for change in found):
        found.insert(0, Change("name", causes.names[0], causes.names[1]))
    return found


def choices(before: Experiment, after: Experiment) -> list[Change]:
    """The changes that the user chose; if there are none, those that only follow."""
    found = setting_changes(before, after)
    return [change for change in found if change.cause == Cause.CHOICE] or found


def outermost(changes: Sequence[Change]) -> list[Change]:
    """The changes without those inside a part that is itself among them."""
    paths = [change.path for change in changes]
    return [change for change in changes if not any(change.path.startswith(f"{path}.") for path in paths)]


def edited_fields(method: CoreMethod, recipe: Experiment | None = None) -> Iterator[tuple[Part, list[str]]]:
    """Each part of a method with the fields that its name does not tell: those that differ from its recipe's.

    Without a recipe, or if that has no such part, the method's and then the part's defaults count.

    >>> method = core_method(Experiment().changed(**{"local.correct": {"part": "proximal", "mu": 1}}))
    >>> [fields for _, fields in edited_fields(method)]
    [['mu']]
    """
    own = as_method(method.value)
    usual = as_method(recipe.method).parts if recipe else type(own).model_construct().defined()
    usual_parts = {type(part): part for value in usual.values() for part in _as_tuple(value)}
    parts = [part for value in own.parts.values() for part in _as_tuple(value)]
    if own.hooks_class:  # the part that calls a subclass's hooks has its parent's arguments too
        parts = [own.hooks_class.of(own)]
    for part in parts:
        defaults = {name: field.default for name, field in type(part).model_fields.items()}
        expected = defaults | dict(usual_parts.get(type(part), {}))
        yield part, [name for name, value in part if value != expected.get(name)]


def _as_tuple(value: Any) -> tuple[Any, ...]:
    return value if type(value) is tuple else (value,)


def aimed_metrics(before: Experiment | None, after: Experiment | None) -> list[str]:
    """The metrics at which the parts aim that were added or edited, and then those that were removed."""
    if before is None or after is None:
        return []
    old, new = ([part for _, part in paths_in(e)] for e in (before, after))
    changed = [part for part in new if part not in old] + [part for part in old if part not in new]
    return list(dict.fromkeys(name for part in changed if (name := part.aimed_metric())))


def _of_slots(before: Experiment, after: Experiment, first: Separated, second: Separated) -> Iterator[Change]:
    (old_parts, old), (new_parts, new) = first, second
    for slot in Experiment.model_fields:
        if slot == "local":  # users choose a method and its optimiser separately, although one part holds the other
            own = old_parts.get("local"), new_parts.get("local")
            yield from (
                _of_value("local", *own)
                if type(own[0]) is type(own[1])
                else [Change("local", before.local, after.local)]
            )
            corrections = old_parts.get("correct", ()), new_parts.get("correct", ())
            yield from _of_value("local.correct", *corrections, type(new.local))
            for change in _of_optimisers(old.local, new.local):
                if all(_takes_from_setting(part, change.field) for part in own):
                    yield change
        elif slot == "partition":  # pooling belongs to the method
            yield from _of_value(slot, old.partition, new.partition)
        elif slot == "task":
            yield from _of_value(slot, kept_like(before.task, after.task), after.task)
        elif slot == "evaluate" and splits_by_hash(before) and splits_by_hash(after):  # for whichever reason
            hash_split = {"hash_split": after.evaluate.hash_split}
            yield from _of_value(slot, before.evaluate.model_copy(update=hash_split), after.evaluate)
        elif slot != "name":
            yield from _of_value(slot, getattr(before, slot), getattr(after, slot))


def _takes_from_setting(part: Part | None, field: str) -> bool:
    """False if a method's local training has a value of its own instead, so that the setting's is only a default."""
    return part is None or not replaces_setting(part) or field == "local" or field in shared_fields(part)


def _of_optimisers(before: Any, after: Any) -> Iterator[Change]:
    """If only one is under DP-SGD, the optimisers beneath it are compared too."""
    plain_before, plain_after = without_dp_sgd(before), without_dp_sgd(after)
    if (plain_before is None) == (plain_after is None):
        yield from _of_value("local", before, after)
        return
    yield Change("local", before, after)
    beneath = _of_value("local", plain_before or before, plain_after or after)
    yield from (change for change in beneath if change.path != "local.clip")  # clipping belongs to DP-SGD


def _of_value(path: str, before: Any, after: Any, owner: Any = Experiment) -> Iterator[Change]:
    """Field by field within the same part, and as a whole for another part or for the user's object."""
    if _are_parts(after) and [*map(type, after)] == [*map(type, before or ())]:
        for i, (old, new) in enumerate(zip(before, after, strict=True)):
            yield from _of_value(f"{path}.{i}", old, new, owner)
    elif names := _differing_fields(before, after):
        yield from _of_fields(path, before, after, owner, names)
    elif before != after:
        field = path.rpartition(".")[2]
        yield Change(path, shown(before, owner, field), shown(after, owner, field), owner)
        yield from _of_kept_fields(path, before, after)


def _differing_fields(before: Any, after: Any) -> list[str]:
    """Those of two parts of one class. Other values have none."""
    inner_paths = [path for path, _ in differences(before, after) if path]
    return [*dict.fromkeys(path.partition(".")[0] for path in inner_paths)]


def _of_fields(path: str, before: Any, after: Any, owner: Any, names: Sequence[str]) -> Iterator[Change]:
    cls = type(after)
    hidden = hidden_fields(cls)
    if any(name in hidden for name in names):  # such as a fingerprint, which says only that the object is another
        yield Change(path, before, after, owner)
    for name in names:
        old, new = value_at(before, name), value_at(after, name)
        if name not in cls.model_fields:  # a keyword of the user's function, which may hold data
            yield Change(f"{path}.{name}", shown(old), shown(new), after.keyword_fields)
        elif name not in hidden:
            yield from _of_value(f"{path}.{name}", old, new, cls)


def _of_kept_fields(path: str, before: Any, after: Any) -> Iterator[Change]:
    """The numbers that differ between two different parts, although a new part usually takes them over."""
    names = KEPT.get(path, ())
    if path in KEEP_NUMBERS:
        if _are_parts(before) and _are_parts(after) and len(before) == len(after) == 1:
            path, (before,), (after,) = f"{path}.0", before, after
        names = (*shared_numbers(before, type(after)),) if _are_parts((before, after)) else ()
    for name in names:
        values = dict(before).get(name), dict(after).get(name)
        if len({*values} - {None}) == 2:
            yield Change(f"{path}.{name}", *values, type(after))


def _are_parts(value: Any) -> bool:
    return isinstance(value, tuple) and bool(value) and all(isinstance(item, Part) for item in value)


class _Causes:
    """Tells why a setting differs between two experiments."""

    def __init__(self, experiments: tuple[Experiment, Experiment], parts: tuple[Parts, Parts]) -> None:
        self._experiments = experiments
        self._parts = parts
        self._automatic = automatic_changes(*experiments)
        self.names = [method_name_of(e) for e in experiments]

    @cached_property
    def methods(self) -> list[CoreMethod]:
        return [core_method(e) for e in self._experiments]

    def of(self, change: Change) -> Cause:
        if change.path in self._automatic or self._is_emptied_automatically(change):
            return Cause.AUTOMATIC
        if self._defines_method(change):
            return Cause.METHOD
        if self._comes_with_recipe(change.path):
            return Cause.RECIPE
        return Cause.REQUIREMENT if self._is_required(change) else Cause.CHOICE

    def _is_emptied_automatically(self, change: Change) -> bool:
        """Whether "auto" stands for no value on one side, as the batch size does under shared noise."""
        sides = zip(self._experiments, (change.before, change.after), strict=True)
        return change.path == "local.batch" and any(value is None and change.path in e.automatic for e, value in sides)

    def _defines_method(self, change: Change) -> bool:
        """Whether the methods differ, and the names of both say what they have in this place."""
        if self._parts[0] == self._parts[1] or self.methods[0].label == self.methods[1].label:
            return False
        steps = change.path.split(".")
        slot = "correct" if steps[:2] == ["local", "correct"] else steps[0]
        parts = [each.get(slot) for each in self._parts]
        if slot in ("local", "schedule", "net") and not _is_of_method(change, parts):
            return False
        filled = [method for method, part in zip(self.methods, parts, strict=True) if part is not None]
        return bool(filled) and all(slot in method.slots for method in filled)

    def _comes_with_recipe(self, path: str) -> bool:
        if self.names[0] == self.names[1]:
            return False
        pure = [_kind(with_method(name), path) for name in self.names]
        return pure[0] != pure[1] and pure == [_kind(e, path) for e in self._experiments]

    def _is_required(self, change: Change) -> bool:
        """Whether another choice, in one of the two experiments, leaves a setting no other value."""
        if any(change.field in names for names in getattr(change.owner, "alternatives", ())):
            return change.after is None  # it gave way to its alternative
        if not change.path.startswith("aggregate.") and change.path != "encode":
            return False
        try:  # not with `changed`, which might take a recipe back to its former setting
            for one, other in (self._experiments, self._experiments[::-1]):
                replace(one, {change.path: value_at(other, change.path)})
        except BadInput:
            return True
        return False


def _is_of_method(change: Change, parts: Sequence[Any]) -> bool:
    """Whether a change in a slot that the method shares with the setting concerns the method's part."""
    if "." not in change.path:
        values = change.before, change.after
        return any(part is not None and type(value) is type(part) for value, part in zip(values, parts, strict=True))
    inner = change.path.partition(".")[2]
    return all(has_path(part, inner) for part in parts) and value_at(parts[0], inner) != value_at(parts[1], inner)


def _kind(e: Experiment, path: str) -> Any:
    """The class of the part at a path, or any other value itself."""
    value = value_at(e, path) if has_path(e, path) else ...
    return type(value) if isinstance(value, Part) else value
