"""The scenarios of featured parts and recipes."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.experiments.recipes import BOOK, Recipe
from fedlab_widgets.experiments.scenarios import experiments_of, featured, scenario_of

each_entry = pytest.mark.parametrize("entry", featured(), ids=lambda entry: entry.name)


@each_entry
def test_a_scenario_can_run_and_only_its_first_run_has_the_entry(entry):
    run, baseline = experiments_of(entry)
    assert run.problems() == baseline.problems() == []
    assert run.name != baseline.name and run != baseline.changed(name=run.name)
    if isinstance(entry, Recipe):
        assert run.name == entry.name
    else:
        assert entry in map(type, parts_in(run)) and entry not in map(type, parts_in(baseline))


def test_an_entry_without_a_scenario_has_no_experiments():
    assert scenario_of(BOOK["fedavg"]) is scenario_of(fl.Mean) is None
    with pytest.raises(fl.BadInput):
        experiments_of(fl.Mean)
