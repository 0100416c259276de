"""Parts of users' own: methods under the names of earlier releases, and a new part as one file."""


import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Shown
from fedlab_widgets.core.spec.part import _CATALOGUE


@pytest.fixture(autouse=True)
def shelves():
    before = {slot: dict(shelf) for slot, shelf in _CATALOGUE.items()}
    yield
    for slot, shelf in before.items():
        _CATALOGUE[slot].clear()
        _CATALOGUE[slot].update(shelf)


def asked(**parts):
    return fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=5), rounds=2, **parts)


def test_a_part_without_either_may_have_a_field_called_views():
    with pytest.warns(UserWarning, match="shadows"):
        @fl.part
        class Counts(fl.Mean):
            """The mean. Source: this test."""

            views: int = 3

    assert not [event for event in fl.stream(asked(aggregate=Counts())) if isinstance(event, Shown)]


def test_a_part_is_found_as_the_menu_writes_it():
    assert fl.Experiment(aggregate="Trimmed mean").aggregate == fl.TrimmedMean()
