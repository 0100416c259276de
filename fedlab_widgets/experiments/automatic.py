"""What "auto" means: the clients and the optimiser's settings that follow from the rest of an experiment."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.spec.auto import auto_fields, auto_names, auto_values, set_auto, with_computed
from ..core.spec.part import built_in_name
from ..parts.local.base import Local
from ..parts.local.holds_optimiser import is_implied
from ..parts.local.sgd import SGD
from ..parts.partition.base import Partition, unpooled
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.partition.natural import Natural
from ..parts.partition.pooled import Pooled
from ..parts.task.base import Task
from .changes import OPTIMISER
from .supplied import is_supplied

if TYPE_CHECKING:
    from .experiment import Experiment

PLAIN_SGD = SGD()
LOCAL_WORK = {"epochs", "steps"}  # if one is "auto", the rule also decides which of them counts


def resolve(e: Experiment, slot: str) -> Any:
    """The part in the slot "local" or "partition", with the values that the data give to whatever is "auto"."""
    if slot == "local":
        return _optimiser(e.local, e)
    partition = usual_partition(e.task) if slot in auto_names(e) else _wrapper(e.partition, e.task)
    if e.distribute.pools and dict(partition).get("clients") != 1:
        return Pooled(of=unpooled(partition))
    return partition


def automatic_values(e: Experiment) -> dict[str, float]:
    """By path, the numbers of the optimiser that are "auto"."""
    values = auto_values(e.local.optimiser_in_force, "local.")
    return {path: value for path, value in values if isinstance(value, (int, float))}


def automatic_changes(first: Experiment, second: Experiment) -> dict[str, tuple[float, float]]:
    """By path, the numbers of the optimiser that are "auto" in two experiments, and came out differently."""
    before, after = automatic_values(first), automatic_values(second)
    return {path: (value, after[path]) for path, value in before.items() if after.get(path, value) != value}


def usual_optimiser(e: Experiment) -> Local:
    """The default optimiser on an experiment's task and model."""
    return _optimiser(PLAIN_SGD, with_computed(e, local=PLAIN_SGD))


def usual_partition(task: Task) -> Partition:
    """The default partition of a task: its own clients, or else ten."""
    if getattr(task, "names_clients", False) is True:
        return Natural()
    return IID() if is_supplied(task) and not task.has_groups else ByGroup()


def can_wrap(wrapper: Partition, inner: Partition, task: Task) -> bool:
    """Whether a wrapper's settings, such as one noise rate per client, fit the clients of another partition."""

    def count() -> int | None:
        if "clients" in dict(inner):
            return dict(inner)["clients"]
        with suppress(BadInput):
            return None if hasattr(task, "download") else inner.count(task.load())
        return None

    return bool(built_in_name(wrapper)) and not inner.splits_columns and wrapper.can_wrap(count)


def _optimiser(local: Local, e: Experiment) -> Local:
    if local.holds_setting == OPTIMISER:
        return _holder(local, _optimiser(local.optimiser_in_force, e))
    values: dict[str, Any] = {name: _optimiser(inner, e) for name, inner in local if isinstance(inner, Local)}
    names = auto_names(local)
    if names & LOCAL_WORK:
        names |= LOCAL_WORK & auto_fields(type(local))
    if names >= LOCAL_WORK and "steps" in auto_names(local):  # the rule starts from epochs, whichever counted before
        local = set_auto(local.model_copy(update={"epochs": 1, "steps": None}), names)
    if names:
        settings = local._automatic_settings(e)
        values |= {name: settings.get(name) for name in names}
    return set_auto(local.model_copy(update=values), names) if values else local


def _holder(local: Local, optimiser: Local) -> Local:
    """A method's part with this optimiser, which its own fields mirror. It is stored only if they cannot say it all."""
    settings = dict(optimiser)
    if "steps" not in dict(local):
        settings["epochs"] = settings.get("epochs") or 1
    mirrored = {name: settings[name] for name in local.from_setting if name in settings} | {OPTIMISER: None}
    # Copying marks a field as chosen, so equal ones are left alone.
    changes = {name: mirrored[name] for name, value in local if mirrored.get(name, value) != value}
    bare = set_auto(local.model_copy(update=changes), auto_names(optimiser))
    return bare if is_implied(optimiser, bare.optimiser_in_force) else with_computed(bare, **{OPTIMISER: optimiser})


def _wrapper(partition: Partition, task: Task) -> Partition:
    inner = dict(partition).get("of")
    if not isinstance(inner, Partition):
        return partition
    if "of" not in auto_names(partition):
        return with_computed(partition, of=_wrapper(inner, task))
    inner = usual_partition(task)
    follows_data = inner == Natural() or task.has_groups
    if not (follows_data and can_wrap(partition, inner, task)):
        inner = type(partition).model_fields["of"].default
    return with_computed(partition, of=inner)
