"""The changes that a dataset brings: a partition and a method that suit it, and the settings with which it learns."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ....core.errors import BadInput
from ....core.spec.auto import AUTO, as_written, with_computed
from ....core.spec.part import catalogue
from ....engine.build_world import rows_of
from ....experiments.automatic import resolve
from ....experiments.changes import OPTIMISER
from ....experiments.editing import METHOD
from ....experiments.experiment import Experiment
from ....experiments.methods.swap import separate
from ....experiments.paths import has_path, owner_at
from ....experiments.recipes import BOOK
from ....experiments.supplied import supplied_in
from ....parts.partition.by_group import ByGroup
from ....parts.partition.dirichlet import Dirichlet
from ....parts.partition.iid import IID
from ....parts.task.base import Task
from ....parts.task.recommendation import Recommendation
from ...kit.field_types import begun, required_values
from .language_model import following
from .partition_preview import Preview
from .quick_starts import STARTS
from .trial import TRAINING, USUAL, Changes, tried
from .user_code import menu_key


def dataset_changes(e: Experiment, entry: str | Task, fixed: Mapping[str, Any]) -> Changes:
    """The changes for an entry of the Dataset menu, or for the user's own data."""
    if entry in (e.task, menu_key(e.task)):
        return _fitted_partition(e)
    changes: Changes = {"task": entry if isinstance(entry, Task) else begun("task", entry)}
    if (task := task_of(entry)) is None:
        return changes
    new = with_computed(e, task=task)
    new = with_computed(new, partition=resolve(new, "partition"))
    changes |= {"partition": AUTO} if getattr(task, "names_clients", False) else _fitted_partition(new)
    changes |= renamed(new) | _method_for(new)
    changes = following(e, changes) | changes
    if not task.suggested_settings or (plain := tried(e, changes, fixed)[0]) is None:
        return changes
    tuned = changes | _suggested(plain)
    return tuned if tried(e, tuned, fixed)[0] else changes


def task_of(entry: str | Task) -> Task | None:
    """The task for an entry of the menu; None if it cannot be made, which choosing it then reports."""
    if isinstance(entry, Task):
        return entry
    try:
        cls = catalogue("task")[entry]
        task = cls(**required_values(cls))
    except Exception:  # noqa: BLE001   a user's task may raise anything
        return None
    return task if isinstance(task, Task) else None


def _fitted_partition(new: Experiment) -> Changes:
    """Another partition, if the data do not support the present one: by group if they have groups, else by label."""
    try:
        data = rows_of(new.task)
    except Exception:  # noqa: BLE001   the data are missing, which is reported when they are needed
        return {}
    try:
        has_too_many_clients = new.partition.holdings(data) > len(data.y)  # their number is the user's to choose
        if has_too_many_clients or not Preview.of(new).note:
            return {}
    except BadInput:  # the partition needs groups or clients that these data do not have
        pass
    except Exception:  # noqa: BLE001   the user's partition is broken, with any data
        return {}
    skewed = Dirichlet if data.kind == "classification" else IID
    cls = ByGroup if len(data.groups) > 1 else skewed
    return {"partition": cls(clients=new.stated_clients or 10)}


def _method_for(e: Experiment) -> dict[str, Any]:
    """The method that comes with new data: recommenders for interactions alone, and k-means without targets."""
    ranks = isinstance(e.task, Recommendation)
    clusters = getattr(e.task, "lacks_targets", False) and not e.net.own_task
    if ranks == hasattr(e.local, "item_scores") and not clusters or supplied_in(e.net) or supplied_in(e.local):
        return {}
    recommender = BOOK["federated-mf"].experiment
    recipe = recommender if ranks else BOOK["k-means"].experiment if clusters else USUAL
    former = recommender if hasattr(e.local, "item_scores") else USUAL
    unchosen = [slot for slot in ("schedule", "evaluate", "rounds") if getattr(e, slot) == getattr(former, slot)]
    setting = separate(recipe)[1]
    return {slot: getattr(setting, slot) for slot in ("name", "net", "local", *unchosen)} | {METHOD: recipe.method}


def renamed(e: Experiment) -> dict:
    """The name that an experiment gets where it has a quick start's and other data: the recipe it is, or FedAvg.

    >>> from fedlab_widgets import Digits
    >>> renamed(Experiment(name="who-is-treated-differently", task=Digits()))
    {'name': 'fedavg'}
    """
    quick = next((q.experiment for q in STARTS if q.experiment.name == e.name), e)
    if type(e.task) is type(quick.task):  # the same data, whatever is done with a column of them
        return {}
    slots = (*TRAINING, "attack")
    same = (book.name for book in BOOK.values() if all(getattr(book.experiment, s) == getattr(e, s) for s in slots))
    return {"name": next(same, USUAL.name)}


def _suggested(e: Experiment) -> Changes:
    """The task's suggestions for the settings that still have their defaults."""
    default = with_computed(USUAL, task=e.task)
    suggested = {path: value for path, value in e.task.suggested_settings.items() if has_path(e, path)}
    return {path: value for path, value in suggested.items() if _written(e, path) == _written(default, path)}


def _written(e: Experiment, path: str) -> Any:
    """The value at a path, or "auto", so that one epoch that the user has typed differs from the default."""
    spec, field = owner_at(e, path)
    held = dict(spec).get(OPTIMISER)  # a method's part may hold the optimiser
    return as_written(held or spec).get(field)
