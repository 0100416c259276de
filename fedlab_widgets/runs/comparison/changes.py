"""What was changed between two runs, and which metrics the changed parts aim at."""

from __future__ import annotations

from contextlib import suppress
from textwrap import shorten

from ...core.errors import BadInput
from ...core.spec.auto import with_computed
from ...core.spec.sharing import shared_fields
from ...experiments.automatic import automatic_changes
from ...experiments.changes import OPTIMISER
from ...experiments.editing import edit
from ...experiments.experiment import Experiment
from ...experiments.methods.algorithm import as_method
from ...experiments.paths import differences, paths_of, shown_at, value_at, within
from ...experiments.privacy_choice import private_call
from ...experiments.supplied import is_supplied
from ...parts.task.base import Task
from ..report.differences import differing, settings
from ..store.lineage import changes_between, described
from .record import Record

MAX_CHARACTERS = 100  # of one value


def changed_settings(before: Record, after: Record) -> dict[str, tuple[str, str]]:
    """By dotted path, each differing setting's two values, as one would write them."""
    found: dict[str, tuple[str, str]] = {}
    first, second = before.experiment, after.experiment
    if first and second:
        found = _changed_fields(first, second)
    else:
        old, new = settings(before.stored_spec), settings(after.stored_spec)
        paths = [path for path in differing([old, new]) if path != "name"]
        found = {path: (_short(old.get(path)), _short(new.get(path))) for path in paths}
    versions = [record.start.settings.get("code", {}) for record in (before, after)]
    for name in sorted(versions[0].keys() & versions[1].keys()):
        if versions[0][name] != versions[1][name]:
            found[f"code of {name}"] = str(versions[0][name])[:6], str(versions[1][name])[:6]
    branches = described(before.events) or "none", described(after.events) or "none"
    if branches[0] != branches[1]:
        found["changes during the run"] = branches
    return found


def _changed_fields(first: Experiment, second: Experiment) -> dict[str, tuple[str, str]]:
    found = {}
    followed = {
        path: (f"{before:g} (auto)", f"{after:g} (auto)")
        for path, (before, after) in automatic_changes(first, second).items()
    }
    # A named method is one change, however many parts it brings.
    with suppress(BadInput):
        old, new = as_method(first.method), as_method(second.method)
        if type(old) is not type(new) and (old.defined() or new.defined()):
            texts = _short(first.method), _short(second.method)
            first = edit(first, {"method": second.method})
            found["method"] = texts
    # Users set a method and its optimiser separately, although one part holds the other.
    if any(dict(e.local).get(OPTIMISER) for e in (first, second)):
        found = _changed_holder(first, second) | found
        first, second = (with_computed(e, local=e.local.optimiser_in_force) for e in (first, second))
    paths = list(changes_between(first, second))
    of_task = [path for path in paths if within(path, "task")]
    if of_task and is_supplied(first.task) and is_supplied(second.task):
        found |= _changed_task(first.task, second.task)
        paths = [path for path in paths if path not in of_task]
    if first.local.protects_persons != second.local.protects_persons:  # it changes the steps of an epoch too
        before, after = ("persons" if e.local.protects_persons else "samples" for e in (first, second))
        found["what local.batch counts"] = before, after
    if "local" in paths and (switched := _switched_dp_sgd(first, second)):
        found |= switched
        paths.remove("local")
    return found | {path: (_text(first, path), _text(second, path)) for path in paths} | followed


def _changed_holder(first: Experiment, second: Experiment) -> dict[str, tuple[str, str]]:
    """What differs in local training, apart from the optimiser."""
    if type(first.local) is not type(second.local):
        return {"method": (_short(first.method), _short(second.method))}
    of_optimiser = (OPTIMISER, *shared_fields(first.local))
    return {
        path: (_text(first, path), _text(second, path))
        for path, _ in differences(first.local, second.local, "local")
        if path.split(".")[1] not in of_optimiser
    }


def _switched_dp_sgd(first: Experiment, second: Experiment) -> dict[str, tuple[str, str]]:
    """If only one optimiser is under DP-SGD, that one as a call of `private`, so that both read alike."""
    before, after = private_call(first.local), private_call(second.local)
    if bool(before) == bool(after):
        return {}
    return {"local": (before or _text(first, "local"), after or _text(second, "local"))}


def _changed_task(first: Task, second: Task) -> dict[str, tuple[str, str]]:
    """The user's data, by the arguments with which they were read. Their other fields only follow from these."""
    before, after = first.reader_arguments, second.reader_arguments
    found = {
        f"task.{name}": (before.get(name, "default"), after.get(name, "default"))
        for name in before | after
        if before.get(name) != after.get(name)
    }
    if first.has_noisy_counts != second.has_noisy_counts:
        found["task.noisy_counts"] = str(first.has_noisy_counts), str(second.has_noisy_counts)
    if repr(first) != repr(second):
        found["task"] = _short(first), _short(second)
    return found or {"task": (_short(first), "other samples, loss or metrics")}


def _short(value: object) -> str:
    return shorten(repr(value), MAX_CHARACTERS, placeholder=" …")


def _text(e: Experiment, path: str) -> str:
    return _short(shown_at(e, path, value_at(e, path)))


def aimed_metrics(before: Experiment | None, after: Experiment | None) -> list[str]:
    """The metrics at which the parts aim that were added or edited, and then those that were removed."""
    if before is None or after is None:
        return []
    old, new = ([part for _, part in paths_of(e)] for e in (before, after))
    changed = [part for part in new if part not in old] + [part for part in old if part not in new]
    return list(dict.fromkeys(name for part in changed if (name := part.aimed_metric())))
