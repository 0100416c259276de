"""Recipes: published methods as named experiments. Each research family keeps its own, in `recipes.py`."""

from ...core.spec.index import import_recipes
from .book import BOOK, GROUPS, Recipe, recipe

__all__ = ["BOOK", "GROUPS", "Recipe", "recipe"]

import_recipes()
