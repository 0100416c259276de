"""Specs of schema 1 get today's keys and fields, and nothing else in them changes."""

import json

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in, snake_case
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.stored.migration import FORMER_KEYS, in_first_schema, migrated


def loaded(**fields):
    return fl.Experiment.from_json(json.dumps({"schema": 1, **fields}))


def test_nested_parts_and_bare_keys_are_renamed_and_other_values_are_not():
    schedule = {"part": "lockstep", "sampler": {"part": "fixed", "m": 3}}
    e = loaded(
        name="gaussian",
        schedule=schedule,
        server="fl.momentum",
        privatise={"part": "local_noise", "mechanism": "gaussian"},
        attack={"part": "sign_flip", "liars": [1]},
    )
    assert (e.name, e.server, e.privatise) == ("gaussian", fl.ServerMomentum(), fl.LocalDP(mechanism="gaussian"))
    assert (e.schedule.sampler, e.attack.malicious) == (fl.UniformSampler(m=3), (1,))


@pytest.mark.parametrize("listed", ["server.momentum", "momentum"])
def test_a_users_part_keeps_its_key(listed):
    spec = {"schema": 1, "server": {"part": "momentum"}, "encode": {"part": "update"}}
    expected = spec | {"schema": 2, "encode": {"part": "uncompressed"}}
    assert migrated(spec, [listed]) == expected
    assert migrated(spec | {"custom_parts": [listed]}) == expected | {"custom_parts": [listed]}


def test_the_field_that_trained_wins_over_a_subclasss_own():
    for attack in ({"liars": 0.2, "malicious": 0.5}, {"malicious": 0.5, "liars": 0.2}):
        assert migrated({"schema": 1, "attack": attack})["attack"] == {"malicious": 0.2}


def test_a_spec_of_today_is_not_migrated():
    with pytest.raises(fl.BadInput):
        fl.Experiment.from_json('{"schema": 2, "server": "apply"}')


@pytest.mark.slow
def test_every_recipe_comes_back_from_its_former_text():
    for recipe in BOOK.values():
        former = in_first_schema(recipe.experiment.to_json()).replace('"malicious":', '"liars":')
        assert fl.Experiment.from_json(former) == recipe.experiment
    assert {part.name for recipe in BOOK.values() for part in parts_in(recipe.experiment)} >= FORMER_KEYS.keys()


@pytest.mark.slow
def test_every_key_follows_its_class():
    for shelf in fl.catalogue().values():
        for cls in (cls for cls in shelf.values() if cls.__module__.startswith("fedlab_widgets.")):
            assert getattr(fl, cls.__name__) is cls
            assert cls.name.replace("_", "") == snake_case(cls.__name__).replace("_", "")
