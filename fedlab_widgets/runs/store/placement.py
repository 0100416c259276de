"""Where a run is computed: as it was recorded, as somebody asks for it now, and what of that moves last digits."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ...core.errors import BadInput
from ...core.events import Event, Started, Warned
from ...engine.execution.executors import Executor, OneByOne, Stacked

Settings = dict[str, Any]   # of the event Started
_NAMED_CLUSTERS: list[str] = []   # addresses that the user has given in this process


def last_settings(known: Sequence[Event]) -> Settings:
    """The settings under which a run last worked, with the chunk that want of memory left; empty before its start."""
    found: Settings = {}
    for event in known:
        if isinstance(event, Started):
            found = dict(event.settings)
        elif isinstance(event, Warned) and event.chunk:
            found["chunk"] = event.chunk
    return found


def as_described(settings: Settings, here: bool = False) -> Executor:
    """The executor that `describe` recorded. here: of a cluster's, the one that its tasks used, on this machine."""
    if settings.get("executor") == "ray" and here:
        chunk, way = settings["chunk"], settings["path"]
        return OneByOne(None, way == "plain") if way in ("one by one", "plain") else Stacked(chunk, way)
    if settings.get("executor") == "ray":
        from ...engine.execution.ray_executor import Ray

        return Ray(settings["address"], settings["chunk"], settings["path"], settings["num_cpus"], settings["num_gpus"])
    workers = None if settings.get("automatic_workers") else settings.get("workers")   # else they count as requested
    if settings.get("executor") == "one by one":
        return OneByOne(workers, settings.get("path") == "plain")
    return Stacked(settings.get("chunk"), settings.get("path", "vmap"), workers)


def remember_cluster(executor: Executor | None) -> None:
    """Note the address of an executor that the user chose, so that runs may return to it."""
    if (address := getattr(executor, "address", None)) and address not in _NAMED_CLUSTERS:
        _NAMED_CLUSTERS.append(address)


def cluster_to_resume_on(settings: Settings, given: Executor | None) -> Executor | None:
    """The executor for a run that last used a cluster; None for the recorded one.

    A cluster receives the training data, and anyone may have written the record. So BadInput is raised for an address
    that the user has not named, in this call, earlier in this process or in RAY_ADDRESS.
    """
    from ...engine.execution.ray_executor import Ray

    address = settings.get("address")
    if given is not None:   # naming only the address keeps the recorded chunk size and path, and so the same results
        return None if given == Ray(address) else given
    if address not in (None, "", "auto", os.environ.get("RAY_ADDRESS"), *_NAMED_CLUSTERS):
        raise BadInput(f"this run was recorded on the Ray cluster at {address!r:.80}, which is contacted only if you "
                       "name it; pass executor=fl.Ray(ADDRESS) (--cluster ADDRESS) to continue there, or here=True "
                       "(--here) to continue on this machine")
    return None


def resized(executor: Any, workers: int | None, chunk: int | None) -> Executor:
    """An executor with other workers or another chunk; None leaves either as it is. Raises BadInput.

    >>> resized(Stacked(4, "fused", 2), 8, None), resized(OneByOne(2), None, 4)
    (Stacked(chunk=4, way='fused', workers=8), Stacked(chunk=4, way=None, workers=2))
    """
    Stacked(chunk, workers=workers)   # which says what is wrong with either
    if executor.remote:   # each site is one worker with one client
        return executor
    if workers and not hasattr(executor, "workers"):
        raise BadInput(f"workers = {workers} sets local workers, but a cluster has its own workers; omit workers, or "
                       "resume on this machine (here=True, --here)")
    if chunk and chunk != executor.chunk:
        alone = isinstance(executor, OneByOne)
        executor = Stacked(chunk, workers=executor.workers) if alone else replace(executor, chunk=chunk)
    return replace(executor, workers=workers) if workers else executor


def moved(before: Settings, now: Settings) -> list[str]:
    """What has changed that may round numbers differently, in words; workers and a cluster as such do not.

    >>> moved({"device": "cuda:0", "workers": 1}, {"device": "cpu", "workers": 8})
    ['device cpu instead of cuda:0']
    """
    old, new = _arithmetic(before), _arithmetic(now)
    return [f"{name} {new[name]} instead of {value}" for name, value in old.items() if new.get(name, value) != value]


def _arithmetic(settings: Settings) -> Settings:
    names = ("device", "gpu", "path", "chunk", "products", "convolutions", "deterministic", "torch", "machine",
             "processor")
    found: Settings = {name: settings[name] for name in names if name in settings}
    if settings.get("num_gpus"):
        found["device"] = "cuda of a cluster"
    if found.get("path") == "one by one":   # a cluster's name for it, where a chunk is only what a task is given
        found |= {"path": OneByOne().describe()["path"], "chunk": 1}
    elif found.get("path") == "plain":
        found["chunk"] = 1
    return found
