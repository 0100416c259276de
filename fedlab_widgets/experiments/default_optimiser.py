"""The optimiser of an experiment that names none, and what centralised training makes of it."""

from __future__ import annotations

from typing import Any

from ..core.spec.sharing import setting_of
from ..parts.local.base import Local
from ..parts.local.sgd import SGD
from ..parts.task.base import Task

PLAIN_SGD = SGD()
DECAY, DECAY_ROUNDS = 0.9, 30   # of centralised training's learning rate; a longer run decays more slowly


def usual_optimiser(task: Any) -> SGD:
    """SGD with the batch size of a task's DataLoaders, and with several epochs for a small table."""
    if not isinstance(task, Task):
        return PLAIN_SGD
    return unchosen(PLAIN_SGD, batch=task.batching.size or PLAIN_SGD.batch, epochs=task.default_epochs)


def has_usual_epochs(local: Local, task: Task) -> bool:
    """Whether the optimiser is still the task's default, and nobody has named its number of epochs."""
    usual = usual_optimiser(task)
    optimiser = setting_of(local, usual).model_copy(update={"correct": ()})
    return optimiser == usual and "epochs" in dict(local) and "epochs" not in local.model_fields_set


def implied_epochs(changes: dict[str, Any], local: Local, task: Task) -> dict[str, Any]:
    """The change that lets a default optimiser follow a new task in `changes`; {} if there is none."""
    if "local" in changes or not isinstance(changes.get("task"), Task) or not has_usual_epochs(local, task):
        return {}
    epochs = changes["task"].default_epochs
    return {} if epochs == task.default_epochs else {"local": unchosen(local, epochs=epochs)}


def centralised_decay(optimiser: Local, task: Task, rounds: int) -> dict[str, Any]:
    """The changes that let the default optimiser's learning rate decay; {} for any other optimiser.

    No average follows the steps of a single client. At a constant rate its last batch, which may hold one sample,
    would decide the result.
    """
    if optimiser != usual_optimiser(task):
        return {}
    decay = DECAY ** (DECAY_ROUNDS / max(rounds, DECAY_ROUNDS))
    return {"local.schedule": "exponential", "local.lr_decay": round(decay, 6)}


def has_centralised_decay(optimiser: Local, task: Task) -> bool:
    """Whether an optimiser is the default with such a decay, which other methods should not inherit."""
    constant = optimiser.with_settings(schedule="constant", lr_decay=PLAIN_SGD.lr_decay)
    return dict(optimiser).get("schedule") == "exponential" and constant in (usual_optimiser(task), PLAIN_SGD)


def unchosen(part: Any, **values: Any) -> Any:
    """A copy with these values, which count as defaults and not as the user's choice."""
    copy = part.model_copy(update=values)
    copy.model_fields_set.difference_update(values)
    return copy
