"""A sweep that an earlier version began continues on its samples and clients, which may differ from today's."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..core.spec.auto import auto_names
from ..experiments.automatic import usual_partition
from ..experiments.editing import replace
from ..experiments.experiment import Experiment
from ..parts.partition.base import Partition, nested, unpooled
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.task.arrays import Arrays, same_data
from ..runs.store.stale import specs_below
from .revisions import Change
from .sweep_stored import earlier_specs

DERIVED = ("used", "integer_inputs", "float_labels", "column_labels", "width")   # from the data, since 0.4
READ = ("sha256", "shape", "labels", "groups", "clients", "favourable", "appended", "made_by")
SCALES = ("target_mean", "target_std")
LATER_FIELDS = ("ids_of_copies", "image_bits", "byte_texts", "whole_persons", "own_test_set", "own_hashes",
                "undeclared_scales", "shared_split", "originals")
UNSTRATIFIED = {"stratified": False, "scaling_follows_model": False, "unlabelled_sha256": ""}


def with_stored_split(e: Experiment, out: Path) -> Experiment:
    """The experiment with its task as the runs in a sweep's folder read and split it, also for rows that are new."""
    if "stratified" not in dict(e.task):
        return e
    for spec in specs_below(out):
        with suppress(OSError, ValueError, LookupError, TypeError):   # damage is reported when the run is opened
            stored = json.loads(spec.read_bytes())["task"]
            task = e.task._as_read_for(stored.get("sha256", ""))
            if _same_input(task, stored, spec.parent):
                task = _as_stored(task, stored)
                return e if task is e.task else e.changed(task=task)
    return e


def _same_input(task: Any, stored: dict[str, Any], run: Path) -> bool:
    if "sha256" not in dict(task):   # a task that reads files; one of today's may turn stratification off
        return stored["path"] == dict(task)["path"] and any(earlier_specs([run], before=Change.DEFAULT_SPLITS))
    return stored["sha256"] == task.sha256 or stored["title"] == task.title and same_data(task, stored["sha256"])


def _as_stored(task: Any, stored: dict[str, Any]) -> Any:
    fields = dict(task)
    for name in LATER_FIELDS:
        if name in fields and name not in stored and fields[name] != (default := type(task).model_fields[name].default):
            task = task.model_copy(update={name: default})
    if fields.get("shared_split") and not task.shared_split and task.target_std and stored.get("target_std"):
        task = task.model_copy(update={name: tuple(stored[name]) for name in SCALES})
    if stored.get("stratified"):   # since then, the scale of long tails or the treatment of gaps may have changed
        if stored.get("sha256") == fields.get("sha256"):
            return task
        then = Arrays(**{name: stored[name] for name in (*READ, *DERIVED, *SCALES) if name in stored})
        return task.model_copy(update={name: getattr(then, name) for name in then.model_fields_set})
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


def with_stored_clients(e: Experiment, changes: Mapping[str, Any], folders: Iterable[Path],
                        others: Collection[Experiment]) -> Experiment:
    """A combination with the clients of the stored runs, if these are what the same call used to give.

    Args:
        e: Its experiment.
        changes: Its value of each axis.
        folders: Those of its own runs, which decide if there are any.
        others: The earlier version's runs in the whole sweep, whose clients a new row gets.
    """
    former = _former(e.partition)
    if former == e.partition or isinstance(former, ByGroup) and e.task.has_groups or _names_clients(e, changes):
        return e
    if stored := next(earlier_specs(folders, before=Change.DEFAULT_SPLITS), None):
        found = stored.partition == former
    elif _wraps(former):
        found = any(_wraps(each.partition) and nested(each.partition)[0] == nested(former)[0] for each in others)
    elif e.partition.pools:
        found = any(each.partition == former and each.name == e.name for each in others)
        if not found:   # it pools the clients that the other rows have
            apart = e.model_copy(update={"partition": unpooled(e.partition)})
            clients = with_stored_clients(apart, changes, (), others).partition
            found, former = clients != apart.partition, e.partition.model_copy(update={"of": clients})
    else:
        found = "partition" not in changes and any(each.partition == former for each in others)
    if found:
        with suppress(BadInput):
            return replace(e, {"partition": former})
    return e


def has_other_clients(e: Experiment, folders: Iterable[Path]) -> bool:
    """Whether stored runs have this wrapper around its former default, while the experiment has other clients.

    The call may be the same, since `changed(partition=wrapper)` now keeps the clients, so it must not be refused.
    """
    if not _wraps(e.partition) or not (stored := next(earlier_specs(folders, before=Change.DEFAULT_SPLITS), None)):
        return False
    then, now, default = (nested(each)[0] for each in (stored.partition, e.partition, _former(e.partition)))
    return type(stored.partition) is type(e.partition) and type(then) is type(default) and then != now


def _wraps(partition: Partition) -> bool:
    return isinstance(dict(partition).get("of"), Partition) and not partition.pools


def _names_clients(e: Experiment, changes: Mapping[str, Any]) -> bool:
    """Whether the user may have chosen the partition inside a wrapper."""
    if not _wraps(e.partition):
        return False
    if any(path.startswith("partition.of") for path in changes):
        return True
    if isinstance(given := changes.get("partition"), Partition):
        return all("of" not in auto_names(part) for part in nested(given)[1:])
    return nested(e.partition)[0] != usual_partition(e.task)


def earlier_experiments(out: Path) -> list[Experiment]:
    """The runs in a sweep's folder that were begun with the earlier defaults for clients."""
    return [*earlier_specs([out], before=Change.DEFAULT_SPLITS)]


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
    return bool(e.local.common_rows) and next(earlier_specs(folders, before=Change.SHARED_SAMPLES), None) is not None
