"""Sweeps from before version 0.8, when the same edits could give another experiment. Their stored specs decide."""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..core.spec.auto import auto_values
from ..experiments.editing import METHOD, Changes, replace
from ..experiments.experiment import Experiment
from ..experiments.methods.swap import separate, setting_differences
from ..experiments.paths import has_path, value_at
from ..parts.distribute.keep_layers import KeepLayers
from ..parts.partition.by_group import ByGroup
from ..parts.partition.iid import IID
from ..parts.task.arrays import kept_like
from .former_optimiser import former_epochs
from .moved_recipes import MOVED, REVISED, former_recipe, present_recipe
from .recipe_fallback import on_former_setting, origin_of, setting_that_fits, with_origin
from .revisions import Change
from .sweep_stored import EARLIER, earlier_specs

# What a value that is now "auto" could be, by the name of its field.
FORMER_VALUES: dict[str, tuple[Any, ...]] = {
    "epochs": (1,),
    "batch": (32,),
    "partition": (ByGroup(), IID()),
    "of": (ByGroup(), IID()),
}


def specs_without_auto(folders: Iterable[Path]) -> list[Experiment]:
    """The experiments of the runs that a version before 0.8 began."""
    return [*earlier_specs(folders, before=Change.DEFAULT_SPLITS, versions=(*EARLIER, "0.7."))]


def with_stored_setting(
    e: Experiment, axes: Mapping[str, Mapping[str, Any]], stored: Collection[Experiment]
) -> Experiment:
    """A sweep's experiment: the version that its `stored` runs had, or else the one that all of its rows need."""
    varied = {path: values.values() for path, values in axes.items() if path != METHOD}
    e = setting_that_fits(e, [dict(zip(varied, each, strict=True)) for each in product(*varied.values())])
    if not stored:
        return e
    slots = dict(e).keys() - {"seed", *axes}

    def distance(candidate: Experiment) -> int:
        paths = ([path for path, _ in setting_differences(candidate, run) if path not in axes] for run in stored)
        return min(len({path.partition(".")[0] for path in each} & slots) for each in paths)

    versions = [e, *_former_recipes(e)]
    if METHOD not in axes and e.name != Experiment().name and any(run.name == e.name for run in stored):
        versions += [erased for each in versions for erased in _without_method(each)]
    closest = min(versions, key=distance)
    if closest is e:
        return e
    paths = ", ".join(path for path, _ in setting_differences(e, closest))
    warnings.warn(
        f'"{e.name}" continues as an earlier version stored it, which differs from today\'s in {paths}; '
        "choose a new folder for out to train that",
        stacklevel=4,
    )
    return with_origin(closest, origin_of(e))


def with_stored_values(
    cell: Experiment, changes: Changes, own: Collection[Experiment], others: Collection[Experiment]
) -> Experiment:
    """A combination with the values of its `own` stored runs, or if it is new, those that all `others` share."""
    runs = own or [run for run in others if kept_like(run.task, cell.task) == cell.task]
    if not runs:
        return cell
    if own and changes.keys() & {"local", "net"}:
        erased = (each for each in _without_method(cell) if any(run.method == each.method for run in own))
        cell = next(erased, cell)
    values = {}
    for path, now in auto_values(cell):
        then = {value_at(run, path) for run in runs if has_path(run, path)} - {None}
        is_former = len(then) == 1 and then <= {*FORMER_VALUES.get(path.rpartition(".")[2], ()), former_epochs(cell)}
        values[path] = then.pop() if is_former else now
    if cell.distribute.pools:
        values |= _former_pooling(cell, own, runs)
    with suppress(BadInput):
        return replace(cell, values)
    return cell


def _former_pooling(cell: Experiment, own: Collection[Experiment], runs: Collection[Experiment]) -> Changes:
    """Centralised training was local training on a pooled partition."""
    partition = cell.partition
    if "partition" in cell.automatic:
        stored = [getattr(run.partition, "of", run.partition) for run in runs]
        clients = next((each for each in stored if each in FORMER_VALUES["partition"]), dict(partition)["of"])
        partition = partition.model_copy(update={"of": clients})
    return {"partition": partition, "distribute": KeepLayers() if own else cell.distribute}


def _former_recipes(e: Experiment) -> Iterator[Experiment]:
    """What an experiment was if it began as a former recipe. Hand-written ones could fall back by their name, too."""
    name, chosen = origin_of(e)
    names = dict.fromkeys(each for each in (name, e.name) if each in MOVED | REVISED)
    for name in names:
        edits = dict(setting_differences(present_recipe(name), e))
        edits |= {path: value_at(e, path) for path in chosen if has_path(e, path) and not path.startswith(METHOD)}
        with suppress(BadInput):
            yield on_former_setting(e, name)
        with suppress(BadInput):
            yield replace(former_recipe(name), edits | {"name": e.name, "seed": e.seed})


def _without_method(e: Experiment) -> Iterator[Experiment]:
    """What a new optimiser or model used to leave of an experiment."""
    setting = separate(e)[1]
    for slots in (["local"], ["net"], ["local", "net"]):
        with suppress(BadInput):
            yield replace(e, {slot: getattr(setting, slot) for slot in slots})
