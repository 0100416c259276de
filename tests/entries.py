"""All scenarios and demonstrations, for the tests and generators that go through each."""

from fedlab_widgets.core.spec.part import catalogue
from fedlab_widgets.experiments.demonstrations.book import _of_recipe
from fedlab_widgets.experiments.demonstrations.record import Demonstration
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.scenarios import Entry, scenario_of


def featured() -> list[Entry]:
    """The recipes that have a scenario, in the order of `BOOK`, then such parts by slot and name."""
    entries: list[Entry] = [*BOOK.values(), *(cls for shelf in catalogue().values() for cls in shelf.values())]
    return [entry for entry in entries if scenario_of(entry)]


def demonstrations() -> list[Demonstration]:
    """Those of all recipes, in their order."""
    return [each for recipe in BOOK.values() for each in _of_recipe(recipe)]
