"""A sweep that an earlier version began continues on its samples and clients, which may differ from today's."""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..engine.build_world import SHARED_SAMPLES
from ..experiments.experiment import Experiment
from ..parts.partition.base import Partition
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.task.arrays import Arrays, same_data
from ..runs.store.stale import specs_below
from .sweep_stored import earlier_specs

DERIVED = ("used", "integer_inputs", "float_labels", "column_labels", "width")   # from the data, since 0.4
READ = ("sha256", "shape", "labels", "groups", "clients", "favourable", "appended", "made_by")
UNSTRATIFIED = {"stratified": False, "scaling_follows_model": False, "unlabelled_sha256": ""}


def with_stored_split(e: Experiment, out: Path) -> Experiment:
    """The experiment with its task as the runs in a sweep's folder read and split it, also for rows that are new."""
    if "stratified" not in dict(e.task):
        return e
    for spec in specs_below(out):
        with suppress(OSError, ValueError, LookupError, TypeError):   # damage is reported when the run is opened
            stored = json.loads(spec.read_bytes())["task"]
            if _same_input(e.task, stored, spec.parent):
                return e if stored.get("stratified") else e.changed(task=_as_stored(e.task, stored))
    return e


def _same_input(task: Any, stored: dict[str, Any], run: Path) -> bool:
    if "sha256" not in dict(task):   # a task that reads files; one of today's may turn stratification off
        return stored["path"] == dict(task)["path"] and any(earlier_specs([run], before=SHARED_SAMPLES))
    return stored["sha256"] == task.sha256 or stored["title"] == task.title and same_data(task, stored["sha256"])


def _as_stored(task: Any, stored: dict[str, Any]) -> Any:
    fields = dict(task)
    earlier: dict[str, Any] = {name: value for name, value in UNSTRATIFIED.items() if name in fields}
    if "positive" in fields and "positive" not in stored and task.positive == task.favourable:
        earlier["positive"] = None
    if not isinstance(task, Arrays):
        return task.model_copy(update=earlier)
    names = ["split", *(name for name in DERIVED if name not in stored)]
    if stored["sha256"] != task.sha256:
        names += [*READ, *DERIVED]
    then = Arrays(**{name: stored[name] for name in names if name in stored})
    if task.made_by.replace(", scale_targets=True", "") == stored.get("made_by"):   # it was the default
        earlier["made_by"] = stored["made_by"]
    task = task.model_copy(update=earlier | {name: getattr(then, name) for name in names})
    return task.with_scaled_targets() if task.target_std else task


def with_stored_clients(e: Experiment, folders: Iterable[Path]) -> Experiment:
    """A combination with the partition of its stored runs, if that is what the same call used to give."""
    if (former := _former(e.partition)) != e.partition:
        stored = next(earlier_specs(folders, before=SHARED_SAMPLES), None)
        if stored and stored.partition == former and not (isinstance(former, ByGroup) and e.task.has_groups):
            with suppress(BadInput):
                return e.changed(partition=former)
    return e


def _former(partition: Partition) -> Partition:
    if partition.pools:
        return IID(clients=1)
    if isinstance(partition, IID):
        return ByGroup(clients=partition.clients)
    if not isinstance(inner := dict(partition).get("of"), Partition):
        return partition
    of = _former(inner) if "of" in dict(inner) else type(partition).model_fields["of"].default
    return partition.model_copy(update={"of": of})


def has_earlier_public_samples(e: Experiment, folders: Iterable[Path]) -> bool:
    """Whether stored runs took the method's public samples from their clients, with the true labels."""
    return bool(e.local.common_rows) and next(earlier_specs(folders, before=SHARED_SAMPLES), None) is not None
