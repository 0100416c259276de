"""What `fl.recipe` returns: the only experiments on which an edit can change more than it names.

Programs that give a recipe other data did not ask for MNIST's attackers or sampling, those that add a mitigation for
groups need Adult, and those that set a field of a replaced part need that part. They get the recipe's former setting.
"""

from __future__ import annotations

import warnings
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from ..core.errors import BadInput
from ..core.spec.auto import AUTO
from ..core.spec.problem import problems_of
from ..experiments.automatic import usual_partition
from ..experiments.editing import METHOD, Changes, edit, replace, warn_about
from ..experiments.experiment import Experiment, Unchecked
from ..experiments.fairness_conflicts import lacks_groups
from ..experiments.labels import value_label
from ..experiments.methods.recipes import is_method
from ..experiments.methods.swap import setting_differences
from ..experiments.path_aliases import our_changes
from ..experiments.paths import has_path, value_at, within
from ..experiments.supplied import supplied_in
from ..parts.partition.by_group import ByGroup
from ..parts.partition.natural import Natural
from .moved_recipes import MOVED, REVISED, former_recipe, present_recipe

DEPEND_ON_DATA = {"task", "partition", "net", "fairness", "schedule", "attack", "method"}
LOCAL_WORK = {"local.epochs", "local.steps"}  # setting one clears the other


class Origin(NamedTuple):
    """The recipe that an experiment was loaded from, and the paths that the user has set since."""

    recipe: str = ""
    chosen: frozenset[str] = frozenset()


class RecipeExperiment(Experiment):
    __doc__ = Experiment.__doc__

    def changed(self, **changes: Any) -> Experiment:
        changes = our_changes(self, changes)
        start = setting_that_fits(self, [changes])
        origin = origin_of(self)
        new = replace(start, changes) if _is_exported_code(origin, changes) else edit(start, changes)
        warn_about(start, changes, new)
        recipe = new.name if changes.keys() & {"name", METHOD} else origin.recipe
        return with_origin(new, Origin(recipe, origin.chosen.union(changes)))


def with_origin(e: Experiment, origin: Origin) -> Experiment:
    """An equal experiment that remembers its recipe."""
    loaded = RecipeExperiment.model_construct(**dict(e))
    vars(loaded).update(vars(e), _origin=origin)
    return loaded


def origin_of(e: Experiment) -> Origin:
    """An empty origin, unless the experiment derives from `fl.recipe`."""
    return vars(e).get("_origin", Origin())


def setting_that_fits(e: Experiment, alternatives: Sequence[Changes]) -> Experiment:
    """The experiment to which each of these sets of changes is applied: `e`, or with a warning its former setting."""
    origin = origin_of(e)
    if not origin.recipe:
        return e
    former, effects = fallback(e, origin, alternatives)
    if effects:
        warnings.warn(
            f'with these changes, the recipe "{origin.recipe}" uses its setting of an earlier release: '
            f"{', '.join(effects)}. To change only what you name, start from "
            f'fl.Experiment(**dict(fl.recipe("{origin.recipe}")))',
            stacklevel=3,
        )
    return with_origin(former, origin)


def fallback(e: Experiment, origin: Origin, alternatives: Sequence[Changes]) -> tuple[Experiment, list[str]]:
    """The setting on which earlier releases applied these changes, and in words each value that it replaces."""
    former = _former_if_needed(e, origin, alternatives)
    effects = [
        f"{path} = {value_label(value)} instead of {value_label(value_at(e, path))}"
        for path, value in setting_differences(e, former)
        if not all(any(within(path, named) for named in changes) for changes in alternatives)
    ]
    if former.automatic.get("partition") == ByGroup() and "partition" not in origin.chosen:
        tasks = [changes["task"] for changes in alternatives if "task" in changes and "partition" not in changes]
        usual = {usual_partition(Unchecked(task=task).task) for task in tasks}
        if usual - {ByGroup()}:  # a recipe's ten clients did not follow the data
            former = replace(former, {"partition": ByGroup()})
        if Natural() in usual:
            effects.append(f"partition = {value_label(ByGroup())} instead of the data's own clients")
    return former, effects


def on_former_setting(e: Experiment, name: str, chosen: Collection[str] = ()) -> Experiment:
    """An experiment with a recipe's former values in place of its present ones, except at the `chosen` paths."""
    recipe = present_recipe(name)
    former = former_recipe(name)
    if LOCAL_WORK.intersection(chosen):
        chosen = LOCAL_WORK.union(chosen)
    changes = {}
    for path, value in setting_differences(recipe, former):
        is_chosen = any(within(path, other) or within(other, path) for other in chosen)
        if not is_chosen and has_path(e, path) and value_at(e, path) == value_at(recipe, path):
            changes[path] = AUTO if path in former.automatic else value
    return replace(e, changes)


def _is_exported_code(origin: Origin, changes: Changes) -> bool:
    """Until version 0.6, exported code borrowed any recipe's setting, and overwrote its name and its method's slots."""
    name = str(changes.get("name", origin.recipe))
    if origin.chosen or name == origin.recipe or any(within(path, METHOD) for path in changes):
        return False
    return is_method(name) or _borrows_dataset(origin.recipe, changes)


def _borrows_dataset(name: str, changes: Changes) -> bool:
    return "partition" in changes and "task" not in changes and "task" in MOVED.get(name, ())


def _former_if_needed(e: Experiment, origin: Origin, alternatives: Sequence[Changes]) -> Experiment:
    name = origin.recipe
    if name in REVISED:
        doubtful = alternatives
    elif name not in MOVED or (e.task, e.partition) != (present_recipe(name).task, present_recipe(name).partition):
        return e
    elif any(_changes_data(e, name, changes) for changes in alternatives):
        former = former_recipe(name)
        needed = {path for changes in alternatives for path in changes if not has_path(former, path)}
        return on_former_setting(e, name, origin.chosen | needed)
    else:
        doubtful = [changes for changes in alternatives if any(map(_depends_on_data, changes))]
    if not any(_problems(e, name, changes) for changes in doubtful):
        return e
    former = on_former_setting(e, name, origin.chosen)
    return e if any(_problems(former, name, changes) for changes in doubtful) else former


def _depends_on_data(path: str) -> bool:
    return path.partition(".")[0] in DEPEND_ON_DATA and not path.startswith("method.")


def _problems(e: Experiment, name: str, changes: Changes) -> Sequence[str]:
    try:
        new = edit(e, changes)
    except BadInput as error:
        return problems_of(error)
    if name in REVISED:
        return new.problems() if new.net != e.net and type(new.net) is type(e.net) else []
    if lacks_groups(new):
        return ["its data have no groups"]
    # Trying the data is slow.
    needs_data = type(new.partition) is not type(e.partition) or new.net != e.net and supplied_in(new.net)
    return new.problems() if needs_data else []


def _changes_data(e: Experiment, name: str, changes: Changes) -> bool:
    # Code that earlier versions exported names such a recipe, with another partition, only to get its dataset.
    if _borrows_dataset(name, changes):
        return Unchecked(partition=changes["partition"]).partition != e.partition
    return "task" in changes and Unchecked(task=changes["task"]).task.name != e.task.name
