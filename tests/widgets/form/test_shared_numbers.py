"""Replacing a part in a menu changes one thing, and the lab names any number that differs as well."""

import re

import pytest
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.experiments.shared_numbers import kept_numbers
from fedlab_widgets.widgets.state.settings.choice_words import worded_choices
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.lesson_controls import lesson_controls
from fedlab_widgets.widgets.state.settings.main_controls import controls
from fedlab_widgets.widgets.state.settings.settings import Settings

from ...cells import run_cell

SETTING = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=20), rounds=2)
PRIVATE = SETTING.changed(aggregate=fl.Mean(weights="uniform", denominator="expected"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "numbers", "setting"),
    [
        (fl.Krum, {"f": 4, "select": 12}, SETTING),
        (fl.TopK, {"fraction": 0.01}, SETTING),
        (fl.CentralDP, {"clip": 0.5, "epsilon": 8}, PRIVATE),
    ],
)
def test_a_users_version_and_the_built_in_keep_each_others_numbers(cls, numbers, setting):
    own = getattr(run_cell(source := fl.source(cls)), re.search(r"class (My\w+)", source)[1])(**numbers)
    settings = Settings(setting.changed(**{cls.slot: own}))
    for part in (cls(**numbers), own):
        before = settings.experiment
        choose(settings, cls.slot, part.name)
        assert getattr(settings.experiment, cls.slot) == part
        assert len(worded_choices(before, settings.experiment)) == 1


def test_a_number_with_another_default_or_beyond_the_limits_is_dropped():
    class Limited(fl.TopK):
        fraction: float = Field(0.1, le=0.2)

    class Rescaled(fl.TopK):
        fraction: float = 0.9

    assert kept_numbers(fl.TopK(fraction=0.15), Limited, ()) == {"fraction": 0.15}
    assert kept_numbers(fl.TopK(fraction=0.5), Limited, ()) == {}
    assert kept_numbers(fl.TopK(fraction=0.5), Rescaled, ()) == {}
    assert kept_numbers(fl.CentralDP(noise_multiplier=2), fl.CentralDP, ["epsilon"]) == {}


def test_a_lesson_shows_a_methods_own_numbers_and_not_its_unused_learning_rate():
    e = SETTING.changed(local=fl.AdamW(lr=0.01), method=run_cell(fl.source(fl.FedProx(mu=0.3))).method)
    shown = lesson_controls(e, ("method",), controls(e, None))
    assert {key: each.value for key, each in shown.items() if each.kind == "number"} == {"method.mu": 0.3}


def test_an_edited_number_counts_beside_the_new_entry():
    own = run_cell(fl.source(fl.CentralDP)).MyGaussian(clip=0.5)
    found = worded_choices(PRIVATE.changed(privatise=own), PRIVATE.changed(privatise=fl.CentralDP()))
    assert [change.key for change in found] == ["privatise", "privatise.clip"]
