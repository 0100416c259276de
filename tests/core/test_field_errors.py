"""Messages for invalid fields and part names."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec import synonyms
from fedlab_widgets.core.spec.part import lookup


@pytest.mark.parametrize(("make", "words"), [
    (lambda: fl.Experiment(rounds=0), "rounds = 0 is not allowed: expected an integer from 1 to 100,000; the default"),
    (lambda: fl.SGD(lr=0), "expected a number above 0 and at most 100"),
    (lambda: fl.MLP(hidden=(0,)), "expected a list in which each item is an integer"),
    (lambda: fl.SGD(epochs=1, steps=2), "only one of epochs or steps, but got epochs=1 and steps=2"),
    (lambda: fl.Experiment(aggregate=3), "aggregate = 3 is not a valid aggregate part"),
    (lambda: fl.Experiment(aggregate="FedAvg"), "for FedAvg use aggregate='mean', or start from fl.recipe('fedavg')."),
    (lambda: fl.Experiment(aggregate="fed-prox"), "fl.recipe('fedprox')"),
    (lambda: fl.Experiment(aggregate="feddyn"), "for a published method use fl.recipe(name)"),
    (lambda: fl.Experiment(aggregate="Medain"), "did you mean 'median'?"),
    (lambda: fl.Experiment(partition="non-IID"), "did you mean 'dirichlet'?"),
])
def test_the_message_names_the_fix(refused, make, words):
    refused(make, words)


def test_a_suggestion_is_not_followed_by_other_punctuation(refused):
    text = refused(lambda: fl.Experiment(aggregate="krumm", partition="dirichlett"))
    assert text.count("?") == 2 and text.endswith("?") and "?;" not in text


def test_every_suggested_setting_recipe_and_part_exists():
    for _, setting, recipe in synonyms._METHODS.values():
        assert isinstance(eval(f"fl.Experiment({setting})", {"fl": fl}), fl.Experiment)
        assert not recipe or fl.recipe(recipe).name == recipe
    for slot, names in synonyms._PART_NAMES.items():
        assert all(lookup(slot, name).slot == slot for name in names)
