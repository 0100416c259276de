"""The clients of an experiment whose partition is not named, or is a wrapper without its inner partition."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ..core.errors import BadInput
from ..core.spec.part import built_in_name, catalogue_key, lookup
from ..parts.partition.base import Partition, nested
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.partition.natural import Natural
from ..parts.task.base import Task
from .supplied import is_supplied

UNCHOSEN = IID()   # recognised by identity, since an `fl.IID()` of the user's must survive a change of task


def usual_partition(task: Any) -> Partition:
    """What an experiment on this task has where nobody names a partition."""
    task = _as_part("task", task)
    if getattr(task, "names_clients", False) is True:
        return Natural()
    return UNCHOSEN if is_supplied(task) and not task.has_groups else ByGroup()


def with_clients(partition: Any, task: Any, replaced: Partition | None = None) -> Any:
    """A partition in which a wrapper without `of` has the clients that there would be without the wrapper.

    Args:
        partition: The value of the slot, in any form that an experiment accepts.
        task: Likewise.
        replaced: The partition that the experiment had until now, if any.
    """
    part = _as_part("partition", partition)
    if not isinstance(part, Partition) or not isinstance(given := dict(part).get("of"), Partition):
        return partition
    if "of" in part.model_fields_set or not built_in_name(part):   # a user's class has chosen its default
        inner = with_clients(given, task, replaced)
        return partition if inner is given else part.model_copy(update={"of": inner})
    task = _as_part("task", task)
    inner = usual = usual_partition(task)
    if replaced is not None and not replaced.splits_columns:
        inner = nested(replaced)[0]
    arbitrary = inner == usual != Natural() and not getattr(task, "has_groups", False)
    if arbitrary or not part.can_wrap(lambda: _count(inner, task)):
        inner = given
    return part.model_copy(update={"of": inner})   # now it counts as given


def implied_clients(changes: dict[str, Any], task: Task, partition: Partition) -> dict[str, Any]:
    """What `changes` to an experiment with this task and partition imply for the inner partition of a wrapper."""
    if "partition" in changes:
        if any(path.startswith(("partition.of", "partition.rates")) for path in changes):   # these set the clients
            return {}
        new = changes.get("task", task)
        return {"partition": with_clients(changes["partition"], new, partition if new is task else None)}
    if "partition.of.clients" in changes and "partition.of" not in changes and dict(partition).get("of") == Natural():
        return {"partition.of": IID()}   # the number of the data's own clients cannot be set
    if "partition.skew" in changes and type(partition) is IID and usual_partition(task) == IID():
        return {"partition": ByGroup(clients=partition.clients)}   # the default of earlier versions, which has a skew
    if "task" in changes:
        layers, usual = nested(partition), usual_partition(changes["task"])
        if partition is UNCHOSEN and usual != Natural():
            return {"partition": usual}
        if len(layers) > 1 and layers[0] == Natural() != usual and is_supplied(task):
            path = "partition" + ".of" * (len(layers) - 1)
            return {path: changes.get(path, IID())}   # the new data have no clients of their own
    return {}


def _count(partition: Partition, task: Any) -> int | None:
    """The number of clients; None if it would take a download to know, or the task is invalid."""
    if "clients" in dict(partition):
        return dict(partition)["clients"]
    if isinstance(task, Task) and not hasattr(task, "download"):
        with suppress(BadInput):
            return partition.count(task.load())
    return None


def _as_part(slot: str, value: Any) -> Any:
    """The part that a class, a name or a dict stands for. The slot's own validation reports invalid ones."""
    fields = value if isinstance(value, dict) else {"part": value}
    name = fields.get("part")
    if isinstance(name, type) and getattr(name, "slot", "") == slot:
        name = catalogue_key(name)
    if isinstance(name, str):
        with suppress(BadInput, ValueError, TypeError):
            return lookup(slot, name)(**{key: each for key, each in fields.items() if key != "part"})
    return value
