"""The committed method catalogue and list of public names."""

import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK

from .catalogue import CATALOGUE, GALLERY, read_results
from .write_reference import DOCS, GENERATORS, page_text


@pytest.mark.slow
@pytest.mark.parametrize("page", GENERATORS)
def test_the_page_is_current(page):
    is_current = (DOCS / page).read_text(encoding="utf-8") == page_text(page)   # pytest's diff of so much text is slow
    assert is_current, "run python -m tests.regenerate reference"


def test_every_result_names_its_recipes_and_how_it_was_measured():
    for result in read_results():
        assert result.recipes and set(result.recipes) <= set(BOOK), result.recipes
        assert result.test or re.search(r"\btests/|`fedlab run|\.ipynb", result.text), result.recipes


@pytest.mark.slow
def test_every_recipe_is_listed_and_prints_the_settings_that_rebuild_it():
    text = "".join((DOCS / page).read_text(encoding="utf-8") for page in (CATALOGUE, GALLERY))
    names = re.findall(r"^### `(.+)`$", text, re.M)
    assert sorted(names) == sorted(BOOK)
    public = {name: getattr(fl, name) for name in fl.__all__}
    for name in names:
        assert eval(str(fl.recipe(name)), public) == fl.recipe(name), name
