"""Detect stored runs that were made with an earlier version of the user's code, or of this package."""

from __future__ import annotations

import itertools
import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

from ...core.errors import BadInput
from ...core.events import Started
from ...core.spec.part import parts_in
from ...core.user_code.user_objects import code_versions, map_objects, runs_user_code
from ...experiments.experiment import Experiment
from ...experiments.supplied import settings_of
from ...parts.task.arrays import Arrays, same_data
from ..run import Run
from .run_folder import SPEC

DERIVED = ("split", "used", "integer_inputs", "float_labels", "column_labels", "width")   # from the data, since 0.4
READ = ("sha256", "shape", "labels", "groups", "clients", "favourable", "appended", "target_mean", "target_std",
        "made_by")   # depend on how the data were read
Names = tuple[str, ...]


class Reuse:
    """Decides which stored runs a sweep may reuse. Each version of the user's code has its own folder (`name`,
    `name@2`, …), so earlier runs are kept.

    Args:
        cells: The experiment of each combination.
        first: The folder of its first version.
        own: The combinations with a method of the user's, whose fields may be edited too.
        conditions: The slots that no such edit changes.

    Attributes:
        folders: For each combination, the first folder that holds no run of other code.
        doubts: Warnings about reused runs whose code may have changed unnoticed.
    """

    def __init__(self, cells: Mapping[Names, Experiment], first: Mapping[Names, Path], own: Collection[Names],
                 conditions: Collection[str]):
        self.folders, self.doubts = dict(first), list[str]()
        for names, cell in cells.items():
            versions = itertools.count(2)
            while (names in own or runs_user_code(*parts_in(cell))) and any(
                    _superseded(Run(spec.parent), cell, conditions if names in own else ())
                    for spec in self.folders[names].glob(f"seed-*/{SPEC}")):
                self.folders[names] = first[names].with_name(f"{first[names].name}@{next(versions)}")


def same_settings(stored: Experiment, experiment: Experiment) -> bool:
    """Whether two experiments differ at most in the user's code, which `Reuse` compares."""
    return _without_fingerprints(stored) == _without_fingerprints(experiment)


def _superseded(run: Run, cell: Experiment, conditions: Collection[str]) -> bool:
    """Whether a stored run has other code or, if `conditions` are given, another form of the method under them."""
    try:
        stored = run.experiment
    except BadInput:   # its class is gone, or no longer has these fields
        if conditions:
            return True
        raise
    now = cell.changed(seed=stored.seed)
    if not same_settings(stored, now):
        return bool(conditions) and all(getattr(stored, slot) == getattr(now, slot) for slot in conditions)
    code = code_versions(now)
    return stored != now or any(
        event.settings.get("code", {}) != code for event in run.events if isinstance(event, Started))


def with_stored_split(experiment: Experiment, folder: Path) -> Experiment:
    """Let a sweep that was started before version 0.4 continue on its rows and split, which may differ today."""
    task = experiment.task
    if not isinstance(task, Arrays) or not folder.is_dir():
        return experiment
    for spec in folder.glob(f"**/seed-*/{SPEC}"):
        with suppress(OSError, ValueError, LookupError, TypeError):   # damage is reported when the run is opened
            stored = json.loads(spec.read_bytes())["task"]
            if stored["sha256"] == task.sha256:
                added = {name: Arrays.model_fields[name].default for name in DERIVED if name not in stored}
                return experiment.changed(task=task.model_copy(update=added))
            if stored["title"] == task.title and same_data(task, stored["sha256"]):
                earlier = Arrays(**{name: stored[name] for name in (*READ, *DERIVED) if name in stored})
                return experiment.changed(task=task.model_copy(
                    update={name: getattr(earlier, name) for name in (*READ, *DERIVED)}))
    return experiment


def holds(folder: Path, experiment: Experiment) -> bool:
    """Whether the folder of a sweep's combination has a run of this experiment, with any seed."""
    with suppress(BadInput):   # damage is reported when the run is opened
        stored = (Run(spec.parent).experiment for spec in folder.glob(f"seed-*/{SPEC}"))
        return any(each == experiment.changed(seed=each.seed) for each in stored)
    return False


def _without_fingerprints(experiment: Experiment) -> Experiment:
    return map_objects(experiment, lambda part: type(part).model_construct(title=part.title, **settings_of(part)))
