"""The settings of a lab: the user's choices, and the experiment that they give."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import traitlets

from ....core.errors import BadInput
from ....core.language import translate
from ....core.random import turns
from ....core.spec.part import Part
from ....core.user_code.user_objects import known, map_objects
from ....experiments.experiment import Experiment
from ....experiments.methods.identity import CHOSEN_SLOTS
from ....experiments.paths import differences, has_path, value_at
from ....experiments.supplied import is_supplied, supplied_in
from .choices import Choice
from .derivation import Choices, Refusal, have_same_entries
from .inactive import without_ineffective
from .main_controls import PART_MENUS, controls, shown_value
from .trial import USUAL, Changes, tried
from .user_code import CODE_SLOTS, current_version, listed_version, menu_key, with_current_task

if TYPE_CHECKING:
    from .verdict import Verdict


class Settings(traitlets.HasTraits):
    """The one source of the experiment. Any thread may change it, and observers are called under `mutex`.

    A choice that the experiment refuses waits, with its reason. It is tried again after each later choice, so two
    changes that need each other can be made one after the other.

    Args:
        start: The starting experiment.
        fixed: Values by dotted path that no choice can change.

    Attributes:
        experiment: The derived experiment. It is always valid, though it may not run on its data.
        choices: What it is derived from.
        waiting: The refusal of each choice that waits, by the control or field at which it was made.
        invalid: The text and the reason at each control that holds no valid value, until its setting changes.
        problem: The reasons of both. Nothing starts while there is one.
        revision: Counts the changes, including those that leave the experiment equal.
        awaited_data: The entry of the Dataset menu whose file or download is not there yet.
        complete_input: Applies such data, or raises BadInput. The form that asks for them sets it.
        given_task: The task that the user has given last, for which Show code writes `task`.
        last: The key of the control that was used last.
    """

    experiment: Any = traitlets.Any()
    problem = traitlets.Unicode("")
    revision = traitlets.Int(0)
    is_locked = traitlets.Bool(False)
    awaited_data = traitlets.Unicode("")

    def __init__(self, start: Experiment, fixed: Mapping[str, Any] | None = None) -> None:
        super().__init__()
        self.mutex = turns.Lock()
        self.fixed = dict(fixed or {})
        self.waiting: dict[str, Refusal] = {}
        self.invalid: dict[str, tuple[str, str]] = {}
        self.complete_input: Callable[[], None] = lambda: None
        self.last, self.given_task = "", start.task
        self._is_recalling = False
        self._held: dict[str, Sequence[Choice]] = {}  # the choices behind `waiting`
        self._supplied: dict[str, Part] = {}  # by menu key, so that the user can switch back
        self._checked: tuple[Experiment, Verdict] | None = None
        self._take(Choices(start, fixed=self.fixed))

    def copy(self) -> Settings:
        """Settings with the same choices, on which others can be tried."""
        other = Settings(self.experiment, self.fixed)
        other.choices, other._checked, other._supplied = self.choices, self._checked, dict(self._supplied)
        other.given_task = self.given_task
        return other

    def make(
        self, new: Sequence[Choice], at: str = "", waits: bool = False, is_followed: bool = False
    ) -> Refusal | None:
        """Add choices, and return None if they are taken.

        Args:
            new: The choices of one action.
            at: The control or field at which they were made.
            waits: Whether they wait if they are refused. Otherwise a refusal changes nothing.
            is_followed: Whether dependent settings follow from now on.
        """
        with self.mutex:
            edits = [each for place, held in self._held.items() if place != at for each in held if each.is_edit]
            result = self.choices.extended([*edits, *new]) if edits and all(each.is_edit for each in new) else None
            if not isinstance(result, Choices):
                result = self.choices.extended(new)
            if isinstance(result, Refusal):
                if waits:
                    self._held[at], self.waiting[at] = new, result
                    self._publish(self.experiment)
                return result
            self._forget_waiting(at, new)
            if any(each.key == "task" for each in new):
                self.awaited_data = ""
            result = self._with_waiting(replace(result, is_followed=True) if is_followed else result)
            if not result.made:  # the edits have become part of the start
                result = replace(result, start=without_ineffective(result.start, new, self.fixed))
            self._take(result)
            return None

    def submit(self, changes: Changes, at: str = "", waits: bool = False, is_followed: bool = False) -> str:
        """`make` the edits for these values by dotted path. Returns why they are refused, or ""."""
        refusal = self.make(self._edits(changes), at, waits, is_followed) if changes else None
        return refusal.reason if refusal else ""

    def choose_method(self, name: str, is_followed: bool = False) -> None:
        """Choose an entry of the Method menu. A scenario is a whole experiment, and becomes the new start."""
        from .method_changes import is_scenario

        with self.mutex:
            is_refused = self.make([Choice("method", name)], "method", True, is_followed)
            if not is_refused and is_scenario(name):
                self._take(Choices(self.choices.experiment, (), self.fixed, self.choices.is_followed))

    def load(self, e: Experiment) -> None:
        """Start again from an experiment, without any choices."""
        self.restore(Choices(e.changed(**self.fixed) if self.fixed else e, fixed=self.fixed))

    def load_example(self, e: Experiment) -> None:
        """Cover the choices with an example. They return when another dataset is chosen, and the example leaves."""
        covered = self.choices.before_example or self.choices
        self.restore(Choices(e.changed(**self.fixed), fixed=self.fixed, before_example=covered))

    def restore(self, choices: Choices) -> None:
        """Return to earlier choices. Those that wait, and invalid values, are forgotten."""
        with self.mutex:
            self._held, self.waiting, self.invalid = {}, {}, {}
            self.awaited_data = ""
            self._take(choices)

    @contextmanager
    def recalling(self) -> Iterator[None]:
        """The settings that are loaded in here are those of an earlier run, whose task the user has not just given."""
        was_recalling, self._is_recalling = self._is_recalling, True
        try:
            yield
        finally:
            self._is_recalling = was_recalling

    def assign(self, e: Experiment) -> None:
        """Make exactly this experiment the present one. If it is an edit of that, the earlier choices stay choices."""
        with self.mutex:
            self.last = ""
            explained = (each for each in self._explanations(e) if self._followed(each)[0] == e)
            self.restore(next(explained, None) or Choices(e, fixed=self.fixed))

    def request(self, e: Experiment, stated: Sequence[str]) -> None:
        """Take the result of a request. Dependent settings follow as for the menus, unless their paths are `stated`."""
        with self.mutex:
            self.last = ""
            # A value that has only followed is no part of the request, and must follow again.
            followed = dict(differences(self.choices.experiment, self.experiment))
            unchanged = [path for path, now in followed.items() if has_path(e, path) and value_at(e, path) == now]
            chosen = e.changed(**{path: value_at(self.choices.experiment, path) for path in unchanged})
            explained = (each for each in self._explanations(e) if each.experiment == chosen)
            self.restore(replace(next(explained, None) or Choices(chosen, fixed=self.fixed), is_followed=True))
            self.submit({path: value for path, value in differences(self.experiment, e) if path in stated})

    def resolve(self, e: Experiment) -> None:
        """Take a way out of a conflict. What came with a replaced entry leaves, and dependent settings follow."""
        with self.mutex:
            for choices in self._explanations(e):
                choices = replace(choices, is_followed=True)
                has_clients = (choices.experiment.partition, choices.experiment.schedule) == (e.partition, e.schedule)
                is_alike = (
                    choices.made != self.choices.made and has_clients and have_same_entries(choices.experiment, e)
                )
                if choices.experiment == e or is_alike and not self.adjusted(choices.experiment, choices)[1].problems:
                    self.restore(choices)
                    return
            self.restore(Choices(e, fixed=self.fixed, is_followed=True))

    def cancel(self, at: str) -> bool:
        """Forget the choice that waits at a control or field. False if there is none."""
        with self.mutex:
            if self._held.pop(at, None) is None:
                return False
            del self.waiting[at]
            self._publish(self.experiment)
            return True

    def reject(self, key: str, typed: str, reason: str) -> None:
        """Keep an invalid text in its control. One that was empty before may be emptied again."""
        with self.mutex:
            if typed or shown_value(self.experiment, key) is not None:
                self.invalid[key] = typed, reason
            self._publish(self.experiment)

    def held_at(self, key: str) -> Any:
        """The value that waits at a control; None if none does."""
        return next((each.value for each in self._held.get(key, ()) if not each.is_edit and each.key == key), None)

    def tried(self, changes: Changes) -> tuple[Experiment | None, str]:
        """The experiment with these changes and "", or None and the reason."""
        return tried(self.experiment, changes, self.fixed)

    def supplied(self, slot: str) -> dict[str, Part]:
        """The user's objects for a slot, by menu key: those used here, and recent modules and functions."""
        recent: dict[str, Part] = {menu_key(part): part for part in known(slot) if slot in CODE_SLOTS}
        used = {key: listed_version(part) for key, part in self._supplied.items() if part.slot == slot}
        return dict(sorted((recent | used).items()))

    def current(self) -> Experiment:
        """The experiment to run, with the user's file and code as they are now. Raises BadInput if that fails."""
        if not self.is_locked:
            self.complete_input()
            if self.awaited_data:
                raise BadInput(translate("The chosen data are not loaded yet."))
        e = with_current_task(self.experiment, self.given_task)
        self._take_code(map_objects(e, current_version))  # unlocked, as it refreshes every open form
        return self.experiment

    def refresh(self) -> str:
        """Take up parts that were defined again. Returns why that is not possible, or ""."""
        with self.mutex:
            new, problem = self.tried({})
            self._take_code(map_objects(new or self.experiment, listed_version))
            return problem

    @property
    def verdict(self) -> Verdict:
        """Whether the experiment runs on its data. A heavy one is checked only after a choice on the first screen."""
        from .verdict import Verdict, is_light, lacks_data, verdict_of

        e, checked = self.experiment, self._checked
        if checked is None or checked[0] is not e:
            if self.is_locked or not is_light(e) or lacks_data(e):
                return Verdict()
            checked = self._checked = e, verdict_of(e)
        return checked[1]

    def adjusted(self, e: Experiment, choices: Choices | None = None) -> tuple[Experiment, Verdict]:
        """An experiment after its dependent settings have followed, apart from fixed and edited ones."""
        from .verdict import adjusted

        edited = [each.key for each in (choices or self.choices).made if each.is_edit and "." in each.key]
        return adjusted(e, [*self.fixed, *edited])

    def _followed(self, choices: Choices) -> tuple[Experiment, Verdict | None]:
        e = without_ineffective(choices.experiment, choices.made, self.fixed)
        if choices.is_followed:
            from .verdict import lacks_data

            if not lacks_data(e):
                return self.adjusted(e, choices)
        return e, None

    def _take(self, choices: Choices) -> None:
        e, verdict = self._followed(choices)
        self.choices = choices
        self._checked = self._checked if verdict is None else (e, verdict)
        self._publish(e)

    def _take_code(self, new: Experiment) -> None:
        with self.mutex:
            changed = {slot: part for slot, part in new if part != getattr(self.experiment, slot)}
            if changed and (self.submit(changed) or self.experiment != new):
                self._take(Choices(new, fixed=self.fixed))

    def _publish(self, e: Experiment) -> None:
        if self.experiment and e.task != self.experiment.task and is_supplied(e.task) and not self._is_recalling:
            self.given_task = e.task
        for part in filter(None, map(supplied_in, e.draft().values())):
            self._supplied[menu_key(part)] = part
        for key in [key for key in self.invalid if shown_value(e, key) != shown_value(self.experiment, key)]:
            del self.invalid[key]
        refusals = (*self.invalid.values(), *self.waiting.values())
        with self.hold_trait_notifications():
            self.problem = " ".join(dict.fromkeys(reason for _, reason in refusals))
            self.experiment = e
            self.revision += 1

    def _edits(self, changes: Changes) -> list[Choice]:
        """A mechanism that came with a method becomes the user's own choice when it is edited, and then stays."""
        edits = [Choice(path, value, is_edit=True) for path, value in changes.items()]
        chosen = {each.key for each in self.choices.made}
        edits_privacy = "privatise" not in changes and any(path.startswith("privatise.") for path in changes)
        if edits_privacy and "method" in chosen and "privatise" not in chosen and self.experiment.privatise:
            e = self.choices.experiment
            edits[:0] = [Choice(slot, getattr(e, slot), is_edit=True) for slot in ("privatise", "aggregate")]
        return edits

    def _forget_waiting(self, at: str, new: Sequence[Choice]) -> None:
        """Forget what waited at this place, or at the fields of a part that has been replaced."""
        for place in [*self._held]:
            if place == at or any(place.startswith(f"{each.path}.") for each in new):
                del self._held[place], self.waiting[place]

    def _with_waiting(self, choices: Choices) -> Choices:
        """The choices with those of the waiting ones that are now possible."""
        for place, held in [*self._held.items()]:
            result = choices.extended(held)
            if isinstance(result, Refusal):
                self.waiting[place] = result
            else:
                choices = result
                del self._held[place], self.waiting[place]
        return choices

    def _explanations(self, e: Experiment) -> Iterator[Choices]:
        """The present choices with further ones that may lead to an experiment."""
        for new in self._differences(e):
            if isinstance(result := self.choices.extended(new) if new else self.choices, Choices):
                yield result

    def _differences(self, e: Experiment) -> Iterator[list[Choice]]:
        """What tells an experiment from the present one: as entries of menus, as fields, and as whole parts."""
        from ....experiments.python_code import edits

        if e.task != self.experiment.task:
            return
        now, wanted = controls(self.experiment, None), controls(e, None)
        values = {key: wanted[key].value for key in ("method", *PART_MENUS) if wanted[key].value != now[key].value}
        if "privatise" in values:
            values["privatise"] = values["privatise"], wanted["epsilon"].value
        entries = [Choice(key, value) for key, value in values.items()]
        if "method" in values:  # what the method brings is no choice, and must leave with it
            usual = controls(USUAL, None)
            given_up = [Choice(key, usual[key].value, is_covered=True) for key in values if key in CHOSEN_SLOTS]
            yield from ([entries[0], other] for other in [*given_up, *entries[1:]])
        yield entries
        if e.name == self.experiment.name:
            for deep in (True, False):
                yield [Choice(path, value, is_edit=True) for path, value in edits(self.experiment, e, deep)]
