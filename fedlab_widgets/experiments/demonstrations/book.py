"""Finds the demonstrations of a part or recipe. This imports all recipes."""

from __future__ import annotations

from functools import lru_cache

from ...core.spec.auto import as_written
from ...core.spec.part import Part, parts_in
from ...core.spec.scenario import Scenario
from ..experiment import Experiment
from ..recipes import BOOK, Recipe
from ..scenarios import Entry, experiments_of, scenario_of
from .of_papers import OF_PAPERS
from .of_recipes import OF_RECIPES
from .record import Demonstration

UPLOAD = "bytes_up"  # the column of the history that a scenario names


def demonstration_of(entry: Entry) -> Demonstration | None:
    """The one that the lab trains. A part without a scenario borrows that of a recipe in which it is the difference.

    Raises:
        BadInput: If a user's scenario is invalid.

    Example:
        >>> demonstration_of(BOOK["flag"]).strongest[0]
        'Multi-Krum'
    """
    if scenario := scenario_of(entry):
        return _of_scenario(entry, scenario)
    if isinstance(entry, Recipe):
        return next(iter(_of_recipe(entry)), None)
    return _borrowed(entry)


def _of_recipe(recipe: Recipe) -> list[Demonstration]:
    """Its scenario comes first. A user's recipe does not inherit the others along with a built-in name."""
    listed = [
        each for each in (*OF_PAPERS, *OF_RECIPES) if each.name == recipe.name and each.start is recipe.experiment
    ]
    scenario = scenario_of(recipe)
    return [_of_scenario(recipe, scenario), *listed] if scenario else listed


@lru_cache(maxsize=128)  # the lab asks whenever it draws
def _of_scenario(entry: Entry, scenario: Scenario) -> Demonstration:
    run, baseline = experiments_of(entry)
    metrics = [name for name in scenario.expect if name != UPLOAD] or ["accuracy"]
    if UPLOAD in scenario.expect:
        metrics.append("upload")
    rivals = {scenario.baseline_label: as_written(baseline)}
    return Demonstration(
        entry.name, run, scenario.look, rivals, " ".join(metrics), label="lab scenario", is_claim=False
    )


@lru_cache(maxsize=128)
def _borrowed(cls: type[Part]) -> Demonstration | None:
    """That of the recipe with the fewest other parts."""
    usual = _classes(Experiment())
    recipes = [recipe for recipe in BOOK.values() if cls in _classes(recipe.experiment)]
    recipes.sort(key=lambda recipe: len(_classes(recipe.experiment) - usual))
    for each in (each for recipe in recipes for each in _of_recipe(recipe)):
        if cls in _classes(each.experiment) - _classes(each.strongest[1]):
            return each
    return None


def _classes(e: Experiment) -> set[type[Part]]:
    return {*map(type, parts_in(e))}
