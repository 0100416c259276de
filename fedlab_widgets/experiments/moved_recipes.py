"""Recipes that ran on Adult until version 0.7, and now have a standard setting.

A program that gives one other data did not ask for MNIST's attackers or sampling, and one that adds a mitigation for
groups needs Adult. Both keep the former setting, with a warning.
"""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.spec.problem import problems_of
from .fairness_conflicts import lacks_groups
from .paths import differences, has_path, value_at
from .supplied import supplied_in

if TYPE_CHECKING:
    from .experiment import Experiment

# How the former setting differed from the default experiment's.
MOVED: dict[str, dict[str, Any]] = {
    **{name: {} for name in "fedprox scaffold feddyn fednova moon fedavgm fedadam fedyogi fedadagrad krum multi-krum "
                            "trimmed-mean geometric-median centred-clipping norm-clipping foolsgold qsgd signsgd-ef "
                            "powersgd random-mask drive".split()},
    "bulyan": {"partition.clients": 20},
    "fltrust": {"partition": "fl.iid"},
    "signsgd-majority": {"local.steps": 1, "local.batch": 512},
}
DEPEND_ON_DATA = {"task", "partition", "net", "fairness", "schedule", "method"}


def on_standard_setting(e: Experiment) -> bool:
    """Whether an experiment is such a recipe with its data and clients."""
    if e.name not in MOVED or e.task.name not in ("mnist", "synthetic_clients"):   # saves importing all recipes
        return False
    recipe = _recipe(e.name)
    return (e.task, e.partition) == (recipe.task, recipe.partition)


def on_former_setting(e: Experiment) -> Experiment:
    """Such an experiment with the former values in place of those that it has from its recipe."""
    from .experiment import Experiment  # which imports this module

    recipe = _recipe(e.name)
    former = Experiment(name=e.name, method=recipe.method).changed(**MOVED[e.name])
    changes = {path: value for slot, part in recipe for path, value in differences(part, getattr(former, slot), slot)
               if has_path(e, path) and value_at(e, path) == value_at(recipe, path)}
    return e._changed(changes, Experiment)


def bare_recipe(name: str) -> Experiment:
    """A recipe without a standard setting, which is what a menu's choice of that method is compared with."""
    recipe = _recipe(name)
    return on_former_setting(recipe) if on_standard_setting(recipe) else recipe


def setting_that_fits(e: Experiment, alternatives: Sequence[Mapping[str, Any]]) -> Experiment:
    """The experiment to which each of these sets of changes is applied: `e`, or `e` on its former setting."""
    if not on_standard_setting(e):
        return e
    if any(_changes_data(e, changes) for changes in alternatives):
        warnings.warn(f'on other data, the recipe "{e.name}" brings only its method; give any partition, sampling or '
                      "attack yourself", stacklevel=3)
        return on_former_setting(e)
    doubtful = [changes for changes in alternatives if any(path.partition(".")[0] in DEPEND_ON_DATA
                                                           and not path.startswith("method.") for path in changes)]
    problem = next((problem for changes in doubtful for problem in _problems(e, changes)), None)
    if problem is None:
        return e
    former = on_former_setting(e)
    if any(_problems(former, changes) for changes in doubtful):
        return e
    warnings.warn(f'the recipe "{e.name}" keeps the setting that it had until version 0.7, because your changes do not '
                  f"fit its present one: {problem}", stacklevel=3)
    return former


def _problems(e: Experiment, changes: Mapping[str, Any]) -> Sequence[str]:
    try:
        new = e._changed(dict(changes), type(e))
    except BadInput as error:
        return problems_of(error)
    if lacks_groups(new):
        return ["its data have no groups"]
    # Trying the data is slow, and the lab's menus try many changes.
    needs_data = type(new.partition) is not type(e.partition) or new.net != e.net and supplied_in(new.net)
    return new.problems() if needs_data else []


def _changes_data(e: Experiment, changes: Mapping[str, Any]) -> bool:
    from .experiment import Unchecked  # which imports this module

    return "task" in changes and Unchecked(task=changes["task"]).task.name != e.task.name


def _recipe(name: str) -> Experiment:
    from .recipes import BOOK  # imports every part

    return BOOK[name].experiment
