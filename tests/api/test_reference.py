"""The committed method catalogue and list of public names."""

import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK

from .catalogue import read_results
from .write_reference import DOCS, GENERATORS, page_text


@pytest.mark.long
@pytest.mark.cases("all")
@pytest.mark.parametrize("page", GENERATORS)
def test_the_page_is_current(page):
    is_current = (DOCS / page).read_text(encoding="utf-8") == page_text(page)   # pytest's diff of so much text is slow
    assert is_current, "run python -m tests.regenerate reference"


def test_every_result_names_its_recipes_and_how_it_was_measured():
    for result in read_results():
        assert result.recipes and set(result.recipes) <= set(BOOK), result.recipes
        assert result.test or re.search(r"\btests/|`fedlab run", result.text), result.recipes


def test_the_listed_settings_rebuild_every_recipe():
    entries = re.findall(r"^### `(.+)`\n\n.+\n\n((?:- .+\n)+)", (DOCS / "methods.md").read_text(encoding="utf-8"), re.M)
    assert sorted(name for name, _ in entries) == sorted(BOOK)
    public = {name: getattr(fl, name) for name in fl.__all__}
    for name, facts in entries:
        settings = "".join(re.findall(r"^- Settings: (.+)", facts, re.M)).replace("`", "")
        assert eval(f"Experiment(name={name!r}, {settings})", public) == fl.recipe(name), name
