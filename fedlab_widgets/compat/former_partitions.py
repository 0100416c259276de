"""Paths that programs set in a default partition of an earlier release, and that today's default lacks."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from ..experiments.automatic import usual_partition
from ..parts.partition.base import Partition
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.partition.natural import Natural

if TYPE_CHECKING:
    from ..experiments.experiment import Experiment


def former_partition(e: Experiment, paths: Collection[str]) -> dict[str, Partition]:
    """The change that makes such a path valid; {} if there is none."""
    if "partition" in paths:
        return {}
    if "partition.of.clients" in paths and dict(e.partition).get("of") == Natural():
        return {"partition.of": IID()}
    if "partition.skew" in paths and type(e.partition) is IID and usual_partition(e.task) == IID():
        return {"partition": ByGroup(clients=e.partition.clients)}
    return {}
