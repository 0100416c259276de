"""Keep the form's modules and functions in step with the notebook cells that define them."""

from __future__ import annotations

from typing import Any

from ....core.errors import BadInput
from ....core.spec.part import Part, catalogue_key, parts_in
from ....core.user_code.fingerprint import code_fingerprint
from ....core.user_code.redefinitions import outdated, rebound, redefines
from ....core.user_code.user_function import UserFunction
from ....core.user_code.user_objects import UserObject, known, outdated_code
from ....experiments.experiment import Experiment
from ....experiments.supplied import settings_of
from ....parts.task.base import Task

CODE_SLOTS = ("net", "local", "aggregate")
OWN = "local = "   # in the Method menu, before the name of a user's class; no recipe's name has this form


def menu_key(part: Part) -> str:
    """The value of a part's menu entry. Modules and functions share a class, so their title tells them apart."""
    key = catalogue_key(type(part))
    return f"{key}:{part.title}" if isinstance(part, UserObject) and part.slot in CODE_SLOTS else key


def listed_version(part: Any) -> Any:
    """The part for a redefinition of its function that was registered since (as by `@fl.part`), or the part itself."""
    if isinstance(part, UserObject) and part.available:
        for other in known(part.slot):
            if redefines(other.value, part.value):
                return _with_settings(other, part)
    return part


def current_version(part: UserObject) -> UserObject:
    """The part for what the name of its function or class refers to now, with fresh fingerprints.

    Raises BadInput for an edit that cannot be applied, such as to the class of an existing module.
    """
    if part.slot in CODE_SLOTS and (new := rebound(part.value)) is not part.value:
        return _with_settings(type(part).of(new), part).refreshed()   # type: ignore[attr-defined]
    for problem in outdated_code(part):
        raise BadInput(f"{problem}. Run the cells that create it and the lab again.")
    return part.refreshed()


def with_current_task(e: Experiment, given: Task) -> Experiment:
    """The experiment with the task that the user has given last, if that has the same samples and another loss."""
    own, latest = dict(e.task), dict(given)
    has_same_samples = "sha256" in own and own["sha256"] == latest.get("sha256")
    is_outdated = has_same_samples and own.get("objective") != latest.get("objective")
    return e.model_copy(update={"task": given}) if is_outdated else e


def _with_settings(new: UserObject, old: UserObject) -> UserObject:
    """A redefinition with the settings of the old part, except for keywords that it no longer has."""
    names = {*type(new).model_fields, *(new.keyword_values if isinstance(new, UserFunction) else ())}
    return new.model_copy(update={name: value for name, value in settings_of(old).items() if name in names})


def outdated_names(e: Experiment, given_task: Task | None = None) -> list[str]:
    """The names of the user's objects in an experiment that now stand for other code, or are not defined.

    A task has no name to look up, so it is compared with the one that the user has given last.
    """
    def is_outdated(part: UserObject) -> bool:
        return not part.available or bool(outdated(part.value)) or code_fingerprint(part.value) != part.code_sha256

    objects = [part for part in parts_in(e) if isinstance(part, UserObject)]
    names = [part.title for part in objects if part.slot in CODE_SLOTS and is_outdated(part)]
    has_own_task = any(part.slot == "task" for part in objects)
    return [*names, "task"] if has_own_task and given_task not in (None, e.task) else names
