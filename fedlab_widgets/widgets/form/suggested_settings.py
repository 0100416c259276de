"""The settings that a dataset brings when it is chosen in the lab, and that leave with it."""

from __future__ import annotations

from typing import Any

from ...core.spec.auto import as_written, with_computed
from ...experiments.experiment import Experiment
from ...experiments.paths import has_path, value_at
from ...parts.task.base import Task
from .form_state import USUAL, FormState
from .language_model import following

Settings = dict[str, Any]  # values by dotted path


class SuggestedSettings:
    """Adds a task's `suggested_settings` to a change of dataset, and takes back those of the previous one."""

    def __init__(self, host: FormState) -> None:
        self.host = host
        self._brought: dict[str, Settings] = {}  # by task name; kept afterwards, since Undo can return to that task

    def added_to(self, changes: Settings, task: Task | None) -> Settings:
        """The changes that choose a dataset, with the settings that come and go with it."""
        now = self.host.experiment
        changes = following(now, changes) | changes
        changes = self._taken_back(changes) | changes
        if task is None or not task.suggested_settings:
            return changes
        new, _ = self.host.tried(changes)
        if new is None:
            return changes
        suggested = _suggested(new)
        wanted = changes | {_path_in(new, path): value for path, value in suggested.items()}
        tuned, _ = self.host.tried(wanted)
        if tuned is None:  # the user's other choices rule them out
            self._brought.pop(new.task.name, None)
            return changes
        self._brought[new.task.name] = {path: _written(tuned, _path_in(tuned, path)) for path in suggested}
        return wanted

    def _taken_back(self, changes: Settings) -> Settings:
        """The defaults of what the present dataset brought, unless the user or these changes have replaced it."""
        now = self.host.experiment
        defaults = {}
        for path, value in self._brought.get(now.task.name, {}).items():
            slot = path.partition(".")[0]
            if slot not in changes and _has(now, path, value):
                defaults[_path_in(now, path)] = _written(USUAL, path)
        return defaults


def _suggested(e: Experiment) -> Settings:
    """The task's suggestions for the settings that still have their defaults."""
    default = with_computed(USUAL, task=e.task)
    return {path: value for path, value in e.task.suggested_settings.items() if _has(e, path, _written(default, path))}


def _path_in(e: Experiment, path: str) -> str:
    """Where a setting is in this experiment, whose method may hold the optimiser in one of its fields."""
    slot, _, field = path.partition(".")
    holder = e.local.holds_setting
    if slot == "local" and holder and getattr(e.local, holder) is not None:
        return f"local.{holder}.{field}"
    return path


def _has(e: Experiment, path: str, value: Any) -> bool:
    path = _path_in(e, path)
    return has_path(e, path) and _written(e, path) == value


def _written(e: Experiment, path: str) -> Any:
    """The value at a path, or "auto", so that one epoch that the user has typed differs from the default."""
    parent, _, field = path.rpartition(".")
    spec = value_at(e, parent) if parent else e
    return as_written(spec).get(field)
