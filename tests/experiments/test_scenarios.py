"""The scenarios of featured parts and recipes.

Their settings were chosen on seed 0. The release tests confirm them on seeds that took no part in that choice.
"""

import gc
from contextlib import suppress
from copy import deepcopy
from functools import cache

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.experiments.recipes import BOOK, Recipe
from fedlab_widgets.experiments.scenarios import experiments_of, scenario_of
from fedlab_widgets.runs.comparison.rule import over_seeds
from fedlab_widgets.runs.report.run_metrics import describe
from fedlab_widgets.widgets.state.settings.main_controls import controls
from tests.api.verdicts import is_close
from tests.entries import featured

SEEDS = range(1, 6)
# Scenarios that were revised after they had been run on other seeds.
FRESH_SEEDS = {"backdoor": range(4, 9), "fedlc": range(17, 22)} | dict.fromkeys(("afl", "qffl", "term"), range(7, 12))
FRESH_SEEDS |= dict.fromkeys(("stable-rps", "private-gsd-adaptive"), range(11, 16))
# Scenarios that say "usually": the effect varies so much that it needs ten seeds.
ON_AVERAGE = {"feddf": range(11, 21)}
CHANCE = 0.12   # no better than guessing one of ten digits, so no learning rate is better than another
LEARNING_RATES = (0.01, 0.03, 0.1, 0.3, 1.0, 3.0)
each_entry = pytest.mark.parametrize("entry", featured(), ids=lambda entry: entry.name)


@cache
def final_metrics(experiment):
    metrics = {"bytes_up": 0}
    for event in fl.stream(experiment):
        if isinstance(event, RoundEnded):
            metrics["bytes_up"] += event.bytes_up
        elif isinstance(event, Evaluated):
            metrics |= event.metrics
    gc.collect()   # the tests collect seldom, and reference cycles hold each finished run's data
    return metrics


def by_seed(experiment, column, seeds=SEEDS):
    return np.array([final_metrics(experiment.changed(seed=seed))[column] for seed in seeds])


def effect_of(run, baseline, column, seeds=SEEDS):
    return over_seeds(describe(column), by_seed(baseline, column, seeds), by_seed(run, column, seeds))


@pytest.mark.slow
@each_entry
def test_a_scenario_compares_its_entry_on_the_same_data(entry):
    run, baseline = experiments_of(entry)
    assert run.name != baseline.name and run != baseline.changed(name=run.name)
    for setting in ("task", "partition", "rounds", "seed"):
        assert getattr(run, setting) == getattr(baseline, setting)
    assert run.net == baseline.net or entry.name == "stable-rps"   # its model is the method
    if isinstance(entry, Recipe):
        assert run.name == entry.name
    else:
        assert entry in {type(part) for part in set(parts_in(run)) - set(parts_in(baseline))}
    assert entry.name in [run.encode.name, *(control.value for control in controls(run, None).values())]


@pytest.mark.release
@each_entry
def test_a_scenario_fits_its_data(entry):
    run, baseline = experiments_of(entry)
    assert run.problems() == baseline.problems() == []


def test_an_entry_without_a_scenario_has_no_experiments():
    assert scenario_of(BOOK["fedavg"]) is scenario_of(fl.Mean) is None
    with pytest.raises(fl.BadInput):
        experiments_of(fl.Mean)


def test_a_users_part_is_featured_and_its_settings_are_not_modified():
    shared = {"task": "digits", "partition": {"part": "iid", "clients": 4}}
    before = deepcopy(shared)

    @fl.part
    class Midpoint(fl.Median):
        scenario = fl.Scenario("Look.", "Mean", shared, changes={"partition.clients": 5}, baseline={"local.lr": 0.3})

    run, baseline = experiments_of(Midpoint)
    assert Midpoint in featured() and shared == before
    assert (run.aggregate, run.partition.clients, run.local.lr) == (Midpoint(), 5, fl.SGD().lr)
    assert (baseline.aggregate, baseline.partition.clients, baseline.local.lr) == (fl.Mean(), 4, 0.3)
    assert Midpoint().model_dump() == {"part": "midpoint"}


@pytest.mark.filterwarnings("ignore:Field name")
def test_a_scenario_is_not_inherited_and_a_field_may_have_its_name():
    @fl.part
    class Child(fl.Median):
        pass

    @fl.part
    class WithField(fl.Median):
        scenario: str = "hospital"

    assert scenario_of(Child) is scenario_of(WithField) is None
    assert WithField().scenario == "hospital"
    experiment = fl.Experiment(aggregate=WithField(scenario="bank"))
    assert fl.Experiment.from_json(experiment.to_json()).aggregate.scenario == "bank"


@pytest.mark.release
def test_users_classes_that_take_built_in_names_change_no_scenario():
    entries = featured()
    before = [experiments_of(entry) for entry in entries]
    for cls in {type(part) for pair in before for experiment in pair for part in parts_in(experiment)}:
        fl.part(type(cls.__name__, (cls,), {"__module__": __name__, "catalogue_name": cls.name}))
    assert [experiments_of(entry) for entry in entries] == before


@pytest.mark.release
@each_entry
def test_the_effect_holds_over_seeds(entry):
    seeds = (FRESH_SEEDS | ON_AVERAGE).get(entry.name, SEEDS)
    for column, direction in scenario_of(entry).expect.items():
        effect = effect_of(*experiments_of(entry), column, seeds)
        print(f"{entry.name}: {column} {direction}, {effect.after:.3f} against {effect.before:.3f}, "
              f"a difference of {effect.low:.3f} to {effect.high:.3f}")
        if direction == "similar":
            assert is_close(effect)
        else:
            assert effect.direction == (1 if direction == "higher" else -1)


@pytest.mark.release
def test_fedprox_owes_its_gain_to_partial_work_as_its_sentence_says():
    run, _ = experiments_of(BOOK["fedprox"])
    without_term = run.changed(**{"local.correct": ()})
    effect = effect_of(run, without_term, "accuracy")
    assert is_close(effect)


@pytest.mark.release
@each_entry
def test_no_other_learning_rate_is_clearly_better_for_the_baseline(entry):
    baseline = experiments_of(entry)[1]
    if "lr" not in dict(baseline.local):
        pytest.skip("the baseline has no learning rate")
    column = next((name for name in ("mean_client", "worst_client") if name in scenario_of(entry).expect), "accuracy")
    # At a high learning rate, the worst client alternates between a good and a bad round.
    ends = [baseline.rounds - 1, baseline.rounds] if column == "worst_client" else [baseline.rounds]
    scores = {}
    for lr in LEARNING_RATES:
        with suppress(FloatingPointError, KeyError):   # diverged, perhaps before the first evaluation
            scores[lr] = np.mean([final_metrics(baseline.changed(rounds=end, **{"local.lr": lr}))[column]
                                  for end in ends])
    assert scores[baseline.local.lr] >= max(scores.values()) - 0.005 or max(scores.values()) < CHANCE, scores
