"""Sets the controls of the first screen. Dependent settings follow these choices, unlike those under All settings."""

from __future__ import annotations

from functools import partial
from typing import Any

from ....core.errors import BadInput
from ....core.spec.auto import AUTO
from ....core.spec.problem import Problem
from ....experiments.paths import value_at
from ....parts.task.base import Task
from ....parts.task.benchmarks.downloadable import Downloadable
from .choices import ROLES, Choice
from .client_roles import client_count, with_role
from .dataset_changes import task_of
from .derivation import Choices
from .main_controls import CONTROLS, FILE
from .privacy_questions import ANSWERS, answers_of
from .settings import Settings
from .side_effects import also_changed
from .trial import Changes, unchecked
from .typed_values import answer_choice, choice_for, epsilon_of, privacy_choice


def choose(settings: Settings, key: str, value: Any) -> str:
    """Set a control, and return a sentence on what else has changed.

    Args:
        settings: The lab's.
        key: That of a control in `CONTROLS`, or a dotted path.
        value: As the control shows it: a menu's value, a number or its text, or a percentage.

    Raises:
        BadInput: For an invalid value. A valid one that conflicts with another choice waits instead.
    """
    with settings.mutex:
        before = settings.experiment
        settings.last = key if key in CONTROLS else ""
        if key == "method":
            settings.choose_method(value, is_followed=True)
        elif key == "task":
            choose_dataset(settings, value, is_followed=True)
        elif key in ANSWERS:
            _answer(settings, key, value)
        else:
            _make(settings, choice_of(settings, key, value), key)
        return also_changed(key, before, settings.choices.experiment, settings.experiment)


def outcome(settings: Settings, key: str, value: Any) -> Settings:
    """A copy of the settings with a control set. Raises BadInput if they could not start then."""
    trial = settings.copy()
    choose(trial, key, value)
    if reasons := [reason for _, reason in trial.waiting.values()] or trial.verdict.problems:
        raise BadInput(str(reasons[0]))
    if trial.awaited_data:
        raise BadInput(f"task = {value!r} needs a file or a download; load it, and assign lab.experiment")
    return trial


def choice_of(settings: Settings, key: str, value: Any) -> Choice:
    """The choice for a control's value. Raises BadInput for an invalid number."""
    if key in ("privatise", "epsilon"):
        return privacy_choice(settings.experiment, key, value, settings.held_at("privatise"), partial(_runs, settings))
    if key in ANSWERS:
        return answer_choice(settings.experiment, key, value)
    if key in CONTROLS and isinstance(value, str):
        value = settings.supplied(key).get(value, value)
    choice = choice_for(settings.experiment, key, value)
    return Choice(choice.key, AUTO, is_edit=True) if _returns_to_automatic(settings, choice) else choice


def choose_dataset(settings: Settings, entry: str | Task, is_followed: bool = False) -> None:
    """Choose a dataset. Until a file is loaded or a download is complete, the experiment keeps its data."""
    with settings.mutex:
        if isinstance(entry, str) and isinstance(own := settings.supplied("task").get(entry), Task):
            entry = own
        task = None if entry == FILE else task_of(entry)
        if entry == FILE or isinstance(task, Downloadable) and not task.available:
            settings.awaited_data = task.name if task else FILE
            return
        settings.awaited_data = ""
        settings.make([Choice("task", entry)], "task", True, is_followed)


def change_clients(settings: Settings, changes: Changes) -> str:
    """Apply `client_roles.Roles`, or values by dotted path. Returns why they are refused, or ""."""
    choices = [Choice(key, value, is_edit=key not in ROLES) for key, value in changes.items()]
    with settings.mutex:
        settings.last = "malicious" if "attackers" in changes else "participation"
        refusal = settings.make(choices, is_followed=True) if choices else None
    return refusal.reason if refusal else ""


def set_role(settings: Settings, client: Any, role: str) -> None:
    """Give a client one of `client_roles.ROLES`, unless the settings are locked. Raises BadInput if refused."""
    e = settings.experiment
    if settings.is_locked or client not in range(clients := client_count(e) or 0):
        return
    if problem := change_clients(settings, with_role(e, clients, client, role)):
        raise BadInput(problem)


def waiting_values(settings: Settings) -> dict[str, Any]:
    """The values that controls show while their choices wait."""
    values = {key: value for key in CONTROLS if (value := settings.held_at(key)) is not None}
    for key in values.keys() & {"participation", "malicious"}:
        values[key] = float(f"{100 * values[key]:g}")
    if privacy := values.get("privatise"):
        values |= {"privatise": privacy[0], "epsilon": epsilon_of(privacy)}
    return values | ({"task": settings.awaited_data} if settings.awaited_data else {})


def _returns_to_automatic(settings: Settings, choice: Choice) -> bool:
    """Whether an edited number is set back to its automatic value. A live lab then finds the run that had it."""
    path = choice.key
    if not choice.is_edit or path in settings.experiment.automatic or path not in settings.choices.start.automatic:
        return False
    automatic = settings.tried({path: AUTO})[0]
    return automatic is not None and value_at(automatic, path) == choice.value


def _answer(settings: Settings, key: str, answer: Any) -> None:
    """Choose the mechanism, and then the unit, which is a field of DP-SGD."""
    settings.last = "privatise"
    _make(settings, answer_choice(settings.experiment, key, answer), "privatise")
    if waiting := settings.waiting.get("privatise"):
        if answer == "person":  # a way out of the conflict would protect only samples
            settings.cancel("privatise")
            raise BadInput(waiting[1])
    elif answer in ("sample", "person") and answer not in (answers_of(settings.experiment) or ()):
        _make(settings, Choice("local.unit", answer, is_edit=True), "privatise")


def _make(settings: Settings, choice: Choice, key: str) -> None:
    at = key if choice.is_edit else choice.key
    if refusal := settings.make([choice], at, is_followed=True):
        is_valid_alone = key in CONTROLS and bool(
            Problem.of(refusal.reason).changes or unchecked(settings.experiment, refusal.changes)
        )
        if key == "rounds" or not is_valid_alone:
            raise BadInput(refusal.reason)
        settings.make([choice], at, waits=True)


def _runs(settings: Settings, choice: Choice) -> bool:
    result = settings.choices.extended([choice])
    return isinstance(result, Choices) and not settings.adjusted(result.experiment, result)[1].problems
