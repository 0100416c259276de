"""Recipes keep the data, clients, attack and rounds of their release."""

import json
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.stored.migration import migrated

# Written by c484809a. Add a line for a new recipe, and never change one.
RELEASED = json.loads(Path(__file__).with_name("released_settings.json").read_text(encoding="utf-8"))


def test_every_recipe_has_its_released_setting():
    assert RELEASED.keys() == BOOK.keys()
    for name, setting in RELEASED.items():
        assert fl.recipe(name).model_dump(mode="json", include=set(setting)) | {"schema": 2} == migrated(
            setting | {"schema": 1}
        ), name


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", ["krum", "ditto", "dp-fedavg"])
def test_a_recipe_keeps_its_setting_on_other_data(name):
    recipe = fl.recipe(name)
    assert dict(recipe.changed(task=fl.Digits())) == dict(recipe) | {"task": fl.Digits()}
