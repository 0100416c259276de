"""A stored sweep without training: from its manifest, or for earlier versions from its folder names and specs."""

from __future__ import annotations

import itertools
import json
import os
import warnings
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..experiments.experiment import Experiment
from ..experiments.labels import method_label
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.report.run_metrics import guarantee, headlines
from ..runs.run import MANIFEST, Run
from ..runs.store.run_folder import holds_run
from ..runs.store.stale import specs_below
from ..stored.migration import FORMER_KEYS, migrated
from ..stored.sweep_versions import version_warnings
from .failures import failure_warnings
from .sweep_calls import with_earlier_calls
from .sweep_grid import slug
from .sweep_manifest import Combination, Manifest, flattened
from .sweep_methods import METHOD
from .sweep_results import Sweep
from .sweep_table import Names
from .sweep_tuning import AVERAGING, FOLDER, TRIALS

INFERRED = "Axes and seeds are inferred from the stored runs, and marks may be missing."


def open_sweep(folder: str | Path) -> Sweep:
    """Open a stored sweep, finished or not. It trains and writes nothing, and needs neither your classes nor your data.

    Your classes are needed only for `save_page`, and for `methods_text` of a sweep that is incomplete, older or from
    the lab. Tuned parts and functions come back as text. An older folder without `sweep.json` lacks `trials`, `read`
    columns, most marks, and runs that never began; repeat its `fl.sweep` call to restore them.

    Args:
        folder: The `out` of `fl.sweep`, `fl.SweepPanel` or `fedlab sweep`. It may have been moved.

    Returns:
        The `Sweep` of the latest call in that folder, with the further values and seeds of earlier calls on the same
        experiment and axes. A call without `tune` does not replace tuned results. The latest call's runs that have not
        ended are listed in its `missing`, with a warning. Example: `fl.open_sweep("runs/study").table()`.

    Raises:
        BadInput: If the folder holds no sweep, or its manifest is damaged.
    """
    if not isinstance(folder, (str, os.PathLike)) or not (path := Path(folder).expanduser()).is_dir():
        raise BadInput(f"folder = {folder!r:.200} is not a folder; pass the out of fl.sweep")
    if holds_run(path):
        raise BadInput(f"{path} holds a run, not a sweep; open it with fl.open_run")
    manifest, experiment = Manifest.read(path) or _inferred(path), None
    with suppress(BadInput):   # a class that is not defined in this process
        experiment = Experiment.from_json(manifest.experiment, custom_parts=())
    sweep = with_earlier_calls(manifest, path).opened(path, experiment, manifest.runs)
    for text in (*failure_warnings(sweep.data.to_dict("records"), sweep.axes), *version_warnings(sweep.notes)):
        warnings.warn(text, stacklevel=2)
    if sweep.missing:
        warnings.warn(f"{sweep.notes[0]} Repeat the sweep or its shards to complete it", stacklevel=2)
    return sweep


def _inferred(path: Path) -> Manifest:
    """Runs lie in value/.../[tuned values]/seed-n. Of several versions of a combination, the latest counts."""
    files, specs, chosen, seeds = {}, {}, {}, set()
    for file in sorted(specs_below(path), key=lambda file: file.stat().st_mtime_ns):   # in the order of the call
        names = tuple(name.partition("@")[0] for name in file.relative_to(path).parts[:-2])
        if names[0] != FOLDER:
            trials = (path.joinpath(at, *names) for at in (FOLDER, TRIALS, AVERAGING))
            tuned = "=" in names[-1] and any(folder.is_dir() for folder in trials)
            names, choice = (names[:-1], names[-1]) if tuned else (names, "")
            with suppress(ValueError):   # a damaged spec
                specs[names] = flattened(migrated(json.loads(file.read_bytes())))
                files[names], chosen[names] = file, choice
                seeds.add(int(file.parent.name.removeprefix("seed-")))
    if len(depths := {*map(len, files)}) != 1 or any(path.glob(f"*/{MANIFEST}")):
        raise BadInput(f"{path} has neither {MANIFEST} nor the runs of one sweep; pass the out of fl.sweep")
    warnings.warn(f"{path} has no {MANIFEST}. {INFERRED} Repeat the fl.sweep call to record it; finished runs are "
                  "reused", stacklevel=3)
    axes: dict[str, dict[str, str]] = {}
    for level in range(depths.pop()):
        axis, labels = _axis(specs, level)
        axes[axis if axis and axis not in axes else f"axis {level + 1}"] = labels
    combinations = [Combination(tuple(labels[name] for labels, name in zip(axes.values(), names, strict=True)),
                                files[names].parents[1].relative_to(path).as_posix() if names in files else
                                "/".join(names), specs.get(names, {}).get("rounds", 0))
                    for names in itertools.product(*axes.values())]
    runs = [Run(file.parent) for file in files.values()]
    tuning = [f"{' with '.join(names)} was tuned to {choice}." for names, choice in chosen.items() if choice]
    return Manifest(experiment=next(iter(files.values())).read_text("utf-8"), seeds=tuple(sorted(seeds)),
                    axes={axis: tuple(labels.values()) for axis, labels in axes.items()}, combinations=combinations,
                    metric=PrimaryMetric.of(runs[0].events), private=all(map(guarantee, runs)),
                    headlines=tuple(each for run in runs for each in headlines(run)), notes=(INFERRED, *tuning))


def _axis(specs: dict[Names, dict[str, Any]], level: int) -> tuple[str, dict[str, str]]:
    """The setting that one level of folders varies, or "", and the name of each folder's value."""
    first = {names[level]: spec for names, spec in specs.items()}
    paths = [path for path in dict.fromkeys(itertools.chain(*specs.values())) if path not in ("seed", "schema")
             and all(spec.get(path) == first[names[level]].get(path) for names, spec in specs.items())]
    varied = [path for path in paths if len({str(spec.get(path)) for spec in first.values()}) > 1]
    methods = {slug(label := method_label(spec.get("name", ""))): label for spec in first.values()}
    if "name" in varied or methods.keys() == first.keys():
        return METHOD, {name: methods.get(name, name) for name in first}
    labels = {path: {slug(label := _former_name(spec.get(path))): label for spec in first.values()}
              for path in varied or paths}
    axis = next((path for path in labels if labels[path].keys() == first.keys()), min(varied, key=len, default=""))
    return axis, {name: labels.get(axis, {}).get(name, name) for name in first}


def _former_name(value: Any) -> str:
    """What the versions without a manifest called a value of an axis."""
    return FORMER_KEYS.get(str(value), str(value)).replace("_", " ").replace("None", "none")
