"""Every built-in method, part and field has a label and a description in the terms of the literature."""


import pytest
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import catalogue
from fedlab_widgets.experiments import labels
from fedlab_widgets.experiments.experiment import Evaluation
from fedlab_widgets.experiments.recipes import BOOK, GROUPS
from fedlab_widgets.experiments.supplied import hidden_fields


def built_in():
    return [cls for shelf in catalogue().values() for cls in shelf.values() if cls.__module__.startswith("fedlab_")]


def visible_fields():
    return [(cls, name) for cls in (fl.Experiment, Evaluation, *built_in()) for name in cls.model_fields
            if name not in hidden_fields(cls)]


def test_every_recipe_has_its_published_spelling_and_a_group():
    methods = labels.table("methods")
    assert {name: entry.label for name, entry in BOOK.items()} == methods["methods"], (
        "run python -m tests.regenerate reference")
    assert set(GROUPS) == set(methods["groups"])
    assert len({labels.method_label(name) for name in BOOK}) == len(BOOK)
    assert [labels.method_label(name) for name in ("fedavg", "scaffold", "q-fedavg", "signsgd-ef", "diloco")] == [
        "FedAvg", "SCAFFOLD", "q-FedAvg", "EF-signSGD", "DiLoCo"]


def test_every_part_has_a_label_of_its_own_within_its_slot():
    parts = labels.table("parts")
    assert len({(cls.slot, labels.part_label(cls)) for cls in built_in()}) == len(built_in())
    assert {(cls.slot, tag) for cls in built_in() for tag in cls.menu_groups} == {
        (slot, tag) for slot, groups in parts["groups"].items() for tag in groups}


def test_every_field_has_an_entry_and_every_entry_a_field():
    entries = {(cls.__name__, name): labels._field_entry(cls, name) for cls, name in visible_fields()}
    assert [field for field, entry in entries.items() if not entry] == []
    used = {*map(id, entries.values())}
    assert [(slot, key) for slot, fields in labels.table("fields").items() for key, entry in fields.items()
            if slot != "experiment" and id(entry) not in used] == []


def test_a_users_part_keeps_its_own_words():
    class Damped(fl.SGD):
        """Damps the steps."""

        name = "damped"
        clip: float | None = Field(None, description="the largest step")
        half_life: int = Field(3, description="rounds until it halves")

    assert labels.part_label(Damped) == "Damped" and labels.part_description(Damped).startswith("Damps the steps.")
    assert [labels.field_label(Damped, name) for name in ("lr", "half_life")] == ["Learning rate", "Half life"]
    assert [labels.field_description(Damped, name) for name in ("clip", "half_life")] == [
        "The largest step.", "Rounds until it halves."]


def test_a_part_and_its_fields_state_their_own_labels():
    class Base(fl.Median):
        name, label = "base", "MEDIAN+"
        k: int = Field(3, title="neighbours k")

    class Child(Base):
        name = "child"

    assert [*map(labels.part_label, (Base, Child, fl.IID))] == ["MEDIAN+", "Child", "IID"]
    assert labels.field_label(Child, "k") == "Neighbours k"


@pytest.mark.parametrize(("recipe", "path", "label"), [
    ("fedavg", "partition.alpha", "Dirichlet α"), ("fedavg", "privatise.epsilon", "Privacy budget ε"),
    ("fedavg", "local.lr", "Learning rate"), ("fedadam", "server.lr", "Server learning rate"),
    ("fedprox", "local.correct.0.mu", "Proximal μ"), ("fedavg", "schedule.sampler.q", "Sampling rate"),
    ("q-fedavg", "fairness.0.q", "q-FFL: exponent q"), ("fedavg", "evaluate.every", "Evaluation interval (rounds)"),
    ("fedavg", "aggregate", "Aggregator"), ("fedavg", "local.unheard_of", "Local training: unheard of")])
def test_a_path_is_labelled_unambiguously(recipe, path, label):
    assert labels.path_label(fl.recipe(recipe), path) == label
