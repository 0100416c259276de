"""The optimiser's defaults before version 0.9, with which that time's sweeps continue and its labs are found."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from ..core.errors import BadInput
from ..experiments.changes import OPTIMISER
from ..experiments.editing import replace
from ..experiments.experiment import Experiment
from ..experiments.spec_json import with_saved_auto
from ..parts.local.adamw import AdamW
from ..parts.local.auto_rule import ADAM_RATE
from ..parts.task.arrays import Arrays
from ..parts.task.site_tables import SiteTables
from .earlier_adamw import DILOCO_DEFAULTS
from .revisions import Change
from .sweep_stored import earlier_specs

FORMER_RATE = 0.1


def specs_with_fixed_rate(folders: Iterable[Path]) -> list[Experiment]:
    """The experiments of the runs that a version before 0.9 began."""
    return [*earlier_specs(folders, before=Change.AUTOMATIC_RATE)]


def former_epochs(e: Experiment) -> int:
    """What "auto" stood for: 20 steps per round for classification on a user's table, with or without privacy."""
    task = e.task
    if e.local.needs_columns:
        return 1
    if isinstance(task, Arrays) and task.kind == "classification" and len(task.shape) == 2 and not task.byte_texts:
        rows = task.shape[0]
    elif isinstance(task, SiteTables) and task.labels:
        rows = int(task.site_sizes().sum())
    else:
        return task.default_epochs
    return math.ceil(20 / math.ceil(max(rows, 1) / 500))


def with_former_optimiser(e: Experiment, stored: Collection[Experiment]) -> Experiment:
    """What the same code gave in version 0.8. Only `stored` runs can tell whether it left AdamW's fields unset."""
    adamws = [run.local.optimiser_in_force for run in stored if _has_adamw(e) and _has_adamw(run)]
    diloco = {name for name in ("steps", "keep") if {getattr(each, name) for each in adamws} == {DILOCO_DEFAULTS[name]}}
    return _with_former_defaults(e, diloco, _former_rate(e, stored))


def former_spec(e: Experiment) -> str:
    """The JSON that version 0.8 wrote for the same code, if that left AdamW's `keep` unset."""
    return _with_former_defaults(e, DILOCO_DEFAULTS if _has_adamw(e) else (), _former_rate(e)).to_json()


def _former_rate(e: Experiment, stored: Collection[Experiment] = ()) -> float:
    """`Adam().private()` had Adam's rate, and `PrivateSGD(rule="adam")` that of SGD. `stored` runs tell them apart."""
    optimiser = e.local.optimiser_in_force
    if isinstance(optimiser, AdamW):
        return ADAM_RATE
    rule = dict(optimiser).get("rule", "sgd")
    stored_settings = (dict(run.local.optimiser_in_force) for run in stored)
    rates = {settings["lr"] for settings in stored_settings if settings.get("rule") == rule}
    return FORMER_RATE if rule == "sgd" or rates == {FORMER_RATE} else ADAM_RATE


def _with_former_defaults(e: Experiment, diloco: Collection[str], lr: float) -> Experiment:
    """`diloco` names the fields of AdamW that get their former default too."""
    numbers = {"local.lr": lr, "local.weight_decay": 0.0}
    values = {path: value for path, value in numbers.items() if path in e.automatic}
    if "keep" in diloco:
        values["local.keep"] = True
    if e.automatic.keys() & {"local.epochs", "local.steps"}:
        values |= {"local.steps": DILOCO_DEFAULTS["steps"]} if "steps" in diloco else {"local.epochs": former_epochs(e)}
    with suppress(BadInput):
        e = replace(e, values)
    if "local.epochs" not in values:
        return e
    return with_saved_auto(e, dict.fromkeys(("local.epochs", f"local.{OPTIMISER}.epochs"), values["local.epochs"]))


def _has_adamw(e: Experiment) -> bool:
    optimiser = e.local.optimiser_in_force
    return type(optimiser) is AdamW or dict(optimiser).get("rule") == "adamw"
