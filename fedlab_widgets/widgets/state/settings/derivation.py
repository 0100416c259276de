"""Derives the experiment from the starting one and the user's choices.

The choices apply in the fixed order of `STAGES`, whatever the order of the clicks. Nothing is ever taken back: what
came with a choice is gone as soon as the experiment is derived without it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

from ....core.spec.part import Part
from ....core.spec.sharing import in_setting
from ....experiments.editing import SHARED_SLOTS
from ....experiments.experiment import Experiment
from ....experiments.paths import value_at
from . import client_roles
from .choices import Choice
from .main_controls import controls
from .privacy_questions import ANSWERS
from .trial import Changes, lost_codec, slot_of, tried

SETTING_PARTS, SETTING_FIELDS, METHOD_PARTS, FIELDS = "setting parts", "setting fields", "method parts", "fields"
COVERED_FIELDS = "covered fields"
BESIDE_METHOD = ("aggregate", "fairness", "encode", "privatise")  # the menus that a method may set
# The keys of controls, and between them the five kinds of edits.
STAGES = (
    "task",
    SETTING_PARTS,
    "partition",
    "clients",
    SETTING_FIELDS,
    *(Choice(key, None, is_covered=True).stage for key in BESIDE_METHOD),
    COVERED_FIELDS,
    "method",
    METHOD_PARTS,
    *BESIDE_METHOD,
    "excluded",
    "participation",
    "attack",
    "malicious",
    "attackers",
    FIELDS,
)
SETTING_SLOTS = ("task", "partition", "rounds", *SHARED_SLOTS)


class Refusal(NamedTuple):
    """Changes that the experiment does not take, and why."""

    changes: Changes
    reason: str


class Derivation(NamedTuple):
    """The experiment, the choices that found a place in it, and those that it refused."""

    experiment: Experiment
    applied: tuple[Choice, ...]
    refusal: Refusal | None


@dataclass(frozen=True, eq=False)
class Choices:
    """A starting experiment and the choices since. It never changes, so Undo and each run can keep one.

    Attributes:
        made: At most one choice for each control and path.
        fixed: Values that no choice can change.
        is_followed: Whether dependent settings, such as a defence's `f`, follow the choices.
        before_example: If the start is an example, the choices that it has covered.
    """

    start: Experiment
    made: tuple[Choice, ...] = ()
    fixed: Mapping[str, Any] = field(default_factory=dict)
    is_followed: bool = False
    before_example: Choices | None = None

    @cached_property
    def derivation(self) -> Derivation:
        return _derived(self.start, self.made, self.fixed)

    @property
    def experiment(self) -> Experiment:
        """The result, before dependent settings follow."""
        return self.derivation.experiment

    def extended(self, new: Sequence[Choice]) -> Choices | Refusal:
        """The choices with further ones, which replace those that they overrule."""
        are_edits = all(each.is_edit for each in new)
        leaves_example = any(each.key == "task" and not each.is_edit for each in new)
        former = self._without_example() if leaves_example else self
        others = former._with(_not_superseded(former.made, new))
        base = self.experiment if are_edits else others.experiment
        wanted = _applied(base, new, self.fixed)
        if not wanted.refusal:
            kept = [*_remaining(others.made, new, base, wanted.experiment)]
            result = others._with([*kept, *wanted.applied])
            found = result.derivation
            is_alike = (
                found.experiment == wanted.experiment
                or not are_edits
                and have_same_entries(found.experiment, wanted.experiment)
            )
            # The model inside a method's adapter must stay when the adapter leaves.
            loses_model = any(each.key.startswith("net.of") and each not in found.applied for each in kept)
            if is_alike and not (found.refusal or loses_model):
                return result._with(found.applied)
        # The new choices need what a replaced one has brought, or the fixed order cannot express them.
        if base is not self.experiment:
            wanted = _applied(self.experiment, new, self.fixed)
        if wanted.refusal:
            return wanted.refusal
        if are_edits:
            return replace(self, start=wanted.experiment, made=())
        return replace(self, start=self.experiment, made=wanted.applied)

    def _with(self, made: Sequence[Choice]) -> Choices:
        return self if tuple(made) == self.made else replace(self, made=tuple(made))

    def _without_example(self) -> Choices:
        """The choices from before the example and since."""
        if (before := self.before_example) is None:
            return self
        made = (*_not_superseded(before.made, self.made), *self.made)
        return replace(before, made=made, is_followed=self.is_followed)


def _not_superseded(earlier: Sequence[Choice], later: Sequence[Choice]) -> list[Choice]:
    return [old for old in earlier if not any(new.supersedes(old) for new in later)]


def _remaining(old: Sequence[Choice], new: Sequence[Choice], before: Experiment, after: Experiment) -> Iterator[Choice]:
    """The older choices that are not overruled. A method only covers them, so that they return when it leaves."""
    has_method = any(each.key == "method" for each in new)
    for choice in old:
        is_overruled = _is_overruled(choice, new, before, after)
        if has_method and _may_be_covered(choice) and (is_overruled or choice.is_edit and not choice.applies_to(after)):
            yield replace(choice, is_covered=True)
        elif not is_overruled:
            yield choice


def _may_be_covered(choice: Choice) -> bool:
    """The model is left out, since a method only wraps it."""
    if choice.is_edit:
        return not choice.replaces_part and slot_of(choice.key) != "net"
    return choice.key in BESIDE_METHOD


def _is_overruled(old: Choice, new: Sequence[Choice], before: Experiment, after: Experiment) -> bool:
    """Whether new choices have changed what an older one set, so that it would undo them in its later stage."""
    if _last_stage(old) < min(map(_last_stage, new)):
        return False
    if old.is_edit and not (old.applies_to(before) and old.applies_to(after)):
        return False
    return bool(old.shown_in(before) != old.shown_in(after))


def _last_stage(choice: Choice) -> int:
    if not choice.is_edit:
        return STAGES.index(choice.stage)
    if not choice.replaces_part:
        return STAGES.index(COVERED_FIELDS if choice.is_covered else FIELDS)
    return STAGES.index(SETTING_PARTS if choice.key in ("task", "partition") else METHOD_PARTS)


def have_same_entries(one: Experiment, other: Experiment) -> bool:
    """Whether both have the same entries in all menus, and the same ε and malicious clients."""
    first, second = (controls(each, None) for each in (one, other))
    keys = [key for key, control in first.items() if control.kind == "menu" and key not in ANSWERS]
    attackers = [e.attack and (e.attack.malicious, e.attack.malicious_count) for e in (one, other)]
    return attackers[0] == attackers[1] and all(first[key].value == second[key].value for key in (*keys, "epsilon"))


def _applied(e: Experiment, new: Sequence[Choice], fixed: Mapping[str, Any]) -> Derivation:
    """New choices on top of an experiment. Edits alone apply together, as in `Experiment.changed`."""
    if all(each.is_edit for each in new):
        changes = {each.key: each.value for each in new}
        edited, reason = tried(e, changes, fixed)
        edited = edited and _without_departed(e, edited, fixed)
        found = Derivation(edited or e, tuple(new), None if edited else Refusal(changes, reason))
    else:
        found = _derived(e, new, fixed)
    return found._replace(applied=tuple(each.made_in(found.experiment) for each in found.applied))


def _derived(start: Experiment, choices: Sequence[Choice], fixed: Mapping[str, Any]) -> Derivation:
    e = start
    applied: list[Choice] = []
    refusal: Refusal | None = None
    for stage in STAGES if choices else ():
        taken, changes = _stage(stage, e, choices, applied, fixed)
        applied += taken
        if not changes:
            continue
        # What was refused may need this stage, as another aggregator needs central DP to be off.
        if refusal and (together := tried(e, refusal.changes | changes, fixed)[0]):
            e, refusal = together, None
            continue
        new, reason = tried(e, changes, fixed)
        if new and stage in ("encode", "privatise") and (lost := lost_codec(e, new)):
            new, reason = None, lost
        e = new or e
        if new is None:
            refusal = Refusal(refusal.changes | changes, refusal.reason) if refusal else Refusal(changes, reason)
    return Derivation(_without_departed(start, e, fixed), tuple(each for each in choices if each in applied), refusal)


def _without_departed(start: Experiment, e: Experiment, fixed: Mapping[str, Any]) -> Experiment:
    changes = client_roles.departed(e) if e.partition != start.partition else {}
    return (tried(e, changes, fixed)[0] or e) if changes else e


def _stage(
    stage: str, e: Experiment, choices: Sequence[Choice], applied: Sequence[Choice], fixed: Mapping[str, Any]
) -> tuple[list[Choice], Changes]:
    """The choices that a stage applies to an experiment, and their changes."""
    parts = [each for each in choices if each.replaces_part and each not in applied]
    fields = [each for each in choices if each.is_edit and not (each.replaces_part or each.is_covered)]
    if stage == SETTING_PARTS:
        edits = [each for each in parts if _is_setting(each, e, fixed)]
    elif stage == METHOD_PARTS:
        edits = parts
    elif stage == SETTING_FIELDS:  # a method may move them, as one that wraps the model does
        edits = [each for each in fields if slot_of(each.key) in SETTING_SLOTS and each.applies_to(e)]
    elif stage == COVERED_FIELDS:
        edits = [each for each in choices if each.is_edit and each.is_covered and each.applies_to(e)]
    elif stage == FIELDS:
        edits = [each for each in fields if each.applies_to(e)]
    else:
        choice = next((each for each in choices if not each.is_edit and each.stage == stage), None)
        if choice is None:
            return [], {}
        from .menu_changes import changes_for  # imports all parts and recipes

        changes = changes_for(choice, e, fixed)
        return ([], {}) if changes is None else ([choice], changes)
    return edits, {each.key: each.value for each in edits}


def _is_setting(edit: Choice, e: Experiment, fixed: Mapping[str, Any]) -> bool:
    """Whether an edit's part is one that a method keeps, such as an optimiser."""
    if edit.key not in SHARED_SLOTS:
        return edit.key in SETTING_SLOTS
    if isinstance(edit.value, Part):
        return in_setting(edit.value)
    new = tried(e, {edit.key: edit.value}, fixed)[0]
    return new is not None and in_setting(value_at(new, edit.key))
