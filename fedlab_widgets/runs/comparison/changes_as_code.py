"""What was changed between two runs, as one would write it in Python."""

from __future__ import annotations

import re
from textwrap import shorten
from typing import Any

from ...core.user_code.user_objects import edited_code
from ...experiments.automatic import automatic_changes
from ...experiments.experiment import Experiment
from ...experiments.paths import value_at, within
from ...experiments.privacy_choice import private_call
from ...experiments.supplied import is_supplied
from ...parts.task.base import Task
from ..report.differences import differing, settings
from ..store.lineage import described
from .changes import Cause, Change, outermost, setting_changes
from .record import Record

MAX_CHARACTERS = 100  # of one value


def changed_settings(before: Record, after: Record) -> dict[str, tuple[str, str]]:
    """By dotted path, each differing setting's two values, as one would write them."""
    found: dict[str, tuple[str, str]] = {}
    first, second = before.experiment, after.experiment
    if first and second:
        found = changed_fields(first, second)
    else:
        old, new = settings(before.stored_spec), settings(after.stored_spec)
        paths = [path for path in differing([old, new]) if path != "name"]
        found = {path: (_short(old.get(path)), _short(new.get(path))) for path in paths}
    versions = [record.start.settings.get("code", {}) for record in (before, after)]
    for name in sorted(edited_code(*versions)):
        found[f"code of {name}"] = str(versions[0][name])[-6:], str(versions[1][name])[-6:]
    branches = described(before.events) or "none", described(after.events) or "none"
    if branches[0] != branches[1]:
        found["changes during the run"] = branches
    return found


def changed_fields(first: Experiment, second: Experiment) -> dict[str, tuple[str, str]]:
    """The same for two experiments. A method is one change, however many parts it brings."""
    found: dict[str, tuple[str, str]] = {}
    changes = [change for change in setting_changes(first, second) if change.path != "name"]
    for change in outermost([change for change in changes if change.cause not in (Cause.METHOD, Cause.AUTOMATIC)]):
        if within(change.path, "task") and is_supplied(first.task) and is_supplied(second.task):
            found |= _changed_task(first.task, second.task)
        elif of_list := re.match(r"(.+?)\.\d", change.path):
            found[of_list[1]] = _short(value_at(first, of_list[1])), _short(value_at(second, of_list[1]))
        else:
            found.setdefault(change.path, _texts(change))  # the call of `private` includes the optimiser
    if first.local.protects_persons != second.local.protects_persons:  # it changes the steps of an epoch too
        before, after = ("persons" if e.local.protects_persons else "samples" for e in (first, second))
        found["what local.batch counts"] = before, after
    for path, values in automatic_changes(first, second).items():
        found[path] = f"{values[0]:g} (auto)", f"{values[1]:g} (auto)"
    return found


def _texts(change: Change) -> tuple[str, str]:
    """If only one optimiser is under DP-SGD, that one is a call of `private`, so that both read alike."""
    before, after = _short(change.before), _short(change.after)
    if change.path == "local":
        calls = private_call(change.before), private_call(change.after)
        if not all(calls):
            return calls[0] or before, calls[1] or after
    return before, after


def _changed_task(first: Task, second: Task) -> dict[str, tuple[str, str]]:
    """The user's data, by the arguments with which they were read. Their other fields only follow from these."""
    before, after = first.reader_arguments, second.reader_arguments
    found = {
        f"task.{name}": (before.get(name, "default"), after.get(name, "default"))
        for name in before | after
        if before.get(name) != after.get(name)
    }
    losses = _loss_name(first), _loss_name(second)
    if losses[0] != losses[1]:
        found["task.loss"] = losses
    elif _objective(first) != _objective(second) and not found:  # class weights may be private, so they are not shown
        found["task.loss or metrics"] = losses[0], "the same with other values or code"
    if first.has_noisy_counts != second.has_noisy_counts:
        found["task.noisy_counts"] = str(first.has_noisy_counts), str(second.has_noisy_counts)
    if repr(first) != repr(second):
        found["task"] = _short(first), _short(second)
    return found or {"task": (_short(first), "other samples, loss or metrics")}


def _objective(task: Task) -> Any:
    return dict(task).get("objective")


def _loss_name(task: Task) -> str:
    objective = _objective(task)
    if objective is None:
        return "default"
    return (objective.value.loss_name or "default") if objective.available else objective.title


def _short(value: object) -> str:
    return shorten(repr(value), MAX_CHARACTERS, placeholder=" …")
