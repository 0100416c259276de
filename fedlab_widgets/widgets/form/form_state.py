"""What the fields of a form share: the settings that they edit, and their looks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import ipywidgets as w

from ...core.language import language
from ...core.text import listed
from ...experiments.experiment import Experiment
from ...experiments.no_effect import inactive_fields
from ..kit import field_texts
from ..state.settings.derivation import Refusal
from ..state.settings.settings import Settings
from ..state.settings.trial import Changes, beside

# The lines of the form, in the order of a round. "task.*" are the fields of the chosen part; what is named nowhere
# is in the last one.
SECTIONS = {
    "Data": ("task", "task.*"),
    "Partition": ("partition",),
    "Method": ("method", "rounds"),
    "Model": ("net",),
    "Participation": ("schedule", "evaluate.adapt_steps", "evaluate.adapt_lr", "evaluate.adapt_shots"),
    "Local training": ("local", "distribute", "personalise"),
    "Fairness": ("fairness", "evaluate.readings"),
    "Attack": ("attack", "probe"),
    "Communication": ("encode", "network"),
    "Privacy": ("privatise",),
    "Aggregation": ("aggregate", "server"),
    "Other": (),
}


class FormState:
    """The host of a form's fields. A change that is refused waits at its field."""

    SLIDERS = ("partition.",)  # the strength of the partition is moved by hand, and watched

    def __init__(self, settings: Settings) -> None:
        self.settings, self.mutex = settings, settings.mutex
        self.language = language()  # of the closed lines; what stands inside them is English
        self.wide, self.narrow = w.Layout(width="auto", min_width="0"), w.Layout(width="auto")
        self.style, self.plain = {"description_width": ""}, w.ButtonStyle()
        self._ways: tuple[Experiment | None, list] = None, []  # what `beside` found for this experiment, by changes
        self._quiet = False

    @property
    def experiment(self) -> Experiment:
        return self.settings.experiment

    @property
    def waiting(self) -> dict[str, Refusal]:
        return self.settings.waiting

    @property
    def hidden(self) -> set[str]:
        """The paths of the fields that have no effect now, unless one has a value that must be corrected."""
        return {problem.paths[0] for problem, is_set in inactive_fields(self.experiment) if not is_set}

    @property
    def locked(self) -> bool:
        return self.settings.is_locked

    @contextmanager
    def silence(self) -> Iterator[None]:
        """Controls set in here are not changes by the user."""
        with self.mutex:
            held, self._quiet = self._quiet, True
            try:
                yield
            finally:
                self._quiet = held

    def on_edit(self, control: w.Widget, action: Callable[[Any], object], trait: str = "value") -> None:
        """Call `action` with each value that the user gives a control, and not with those that the form sets."""

        def changed(change: Any) -> None:
            with self.mutex:  # a user's change on another thread waits until the form has set its controls
                is_users = not self._quiet
            if is_users:
                action(change.new)

        control.observe(changed, trait)

    def submit(self, path: str, value: Any, at: str | None = None) -> str:
        """`submit_all` of one change; `at` is the field where it was made, if that has another path."""
        return self.submit_all({path: value}, at or path)

    def submit_all(self, changes: Changes, at: str, waits: bool = True) -> str:
        """Apply the changes that were made at a field. Returns why they are refused, or ""."""
        return self.settings.submit(changes, at, waits)

    def choose(self, changes: Changes, at: str) -> str:
        """Set a part at the field `at`, with what a recipe knows that it needs. Returns a sentence on those slots."""
        former = self.experiment.aggregate
        if not self.submit_all(changes, at, waits=False):
            has_new_mean = at == "privatise" and self.experiment.aggregate != former  # central DP brings its own
            return _also_set(("aggregate",), dict(self.experiment)) if has_new_mean else ""
        if (found := self.beside(changes)) and not self.submit_all(found[1], at, waits=False):
            return _also_set(*found)
        self.submit_all(changes, at)
        return ""

    def refused(self, path: str, value: Any) -> str:
        """The sentence with which a change would have to wait; "" where it, or it with those that wait, is taken."""
        others = {p: v for at, (held, _) in self.waiting.items() if at != path for p, v in held.items()}
        if others and self.settings.tried({**others, path: value})[0]:
            return ""
        return self.settings.tried({path: value})[1]

    def beside(self, changes: Changes) -> tuple[tuple[str, ...], Changes] | None:
        """`trial.beside`, searched once: the menu that marks a choice and the button beneath it need the same."""
        if self._ways[0] is not self.experiment:
            self._ways = self.experiment, []
        for asked, found in self._ways[1]:
            if asked == changes:
                return found
        found = beside(self.experiment, changes, self.settings.fixed)
        self._ways[1].append((changes, found))
        return found

    def placed(self, path: str) -> tuple[str, ...]:
        """The fields beneath a path that have a place of their own in the form."""
        return tuple(p[len(path) + 1 :] for paths in SECTIONS.values() for p in paths if p.startswith(path + "."))


def _also_set(slots: tuple[str, ...], values: Changes) -> str:
    names = (f"{field_texts.label(Experiment, slot)} to {field_texts.brief(values[slot])}" for slot in slots)
    return f"This also set {listed(names)}."
