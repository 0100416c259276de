"""Which run is the reference, what both are called, and that no verdict is given on a change that has not acted."""

import time

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_list import find
from fedlab_widgets.widgets.runs.comparison import Ticked
from fedlab_widgets.widgets.state import actions, offers
from fedlab_widgets.widgets.state.lab_state import LabState
from fedlab_widgets.widgets.state.run_changes import relation
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.choice_words import slot_words
from fedlab_widgets.widgets.state.settings.first_screen import choose, set_role
from fedlab_widgets.widgets.state.settings.setting_chips import chips
from fedlab_widgets.widgets.state.settings.settings import Settings

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]

AGE, NOISE, SEX = np.random.default_rng(0).normal(size=(3, 1500))
BMI = NOISE + np.sign(SEX)
TABLE = pd.DataFrame({"age": AGE, "bmi": BMI, "sex": SEX > 0, "ill": AGE + 2 * BMI > 0})


def task(**arguments):
    return fl.from_frame(TABLE, "ill", sensitive="sex", **arguments)


@pytest.fixture
def state(tmp_path):
    e = fl.Experiment(task=task(), partition=fl.IID(clients=4), net=fl.Logistic(), rounds=12)
    state = LabState(Settings(e), RunOptions(), tmp_path)
    state.options.seconds = 0
    yield state
    state.trainer.halt()


def wait(state):
    deadline = time.monotonic() + 60
    while state.is_training and not state.branching.round:
        assert time.monotonic() < deadline
        time.sleep(0.005)
        state.advance()
    return state.selected_run


def press(state, *buttons, **choices):
    for key, value in choices.items():
        choose(state.settings, key, value)
    for button in buttons:
        actions.press(state, button)
        if button == "stop":
            state.trainer.halt()
            state.advance()
        while button == "step" and not state.selected_run.last_round:
            time.sleep(0.005)
        wait(state)
    return state.selected_run


def difference(state):
    return fl.difference(state.history.reference(state.selected_run).run, state.run)


def names(state):
    """Those in the lab, which must be those in the runs' folders."""
    found = [entry.name for entry in state.history.runs]
    assert sorted(run.about.label for run in find(state.folder)) == sorted(found)
    return found


@pytest.mark.parametrize(
    ("button", "choices", "metric", "verdict"),
    [
        ("branch", {"malicious": 75}, "accuracy", "worse"),
        ("start", {"fairness": "fair_thresholds"}, "parity_gap", "better"),
        ("start", {"rounds": 14}, "upload_mb", "worse"),
    ],
)
def test_a_change_that_no_common_round_shows_has_no_verdict_until_the_reference_is_finished(
    state, button, choices, metric, verdict
):
    reference = press(state, "step")
    own = press(state, button, **choices)
    assert state.history.reference(own) is reference and {*difference(state).verdicts.values()} == {None}
    offers.change_offer(state)[0].action()
    assert wait(state) is own and reference.last_round == 12 and not state.is_edited
    assert difference(state).verdicts[metric] == verdict and offers.change_offer(state)[0] is None


def test_a_finished_run_is_the_reference_before_an_unfinished_one(state):
    finished, stopped = press(state, "start"), press(state, "step", "stop")
    assert state.history.reference(press(state, "start", fairness="fair_thresholds")) is finished
    assert names(state) == ["No mitigation", "No mitigation (2)", "Group thresholds"]
    state.select(stopped)
    assert state.history.reference(press(state, "branch", aggregate="median")) is finished


def test_only_what_a_branch_has_changed_is_dated(state):
    first = press(state, "start")
    press(state, "start", seed=1)
    state.rewind(2)
    branch = press(state, "branch", aggregate="median")
    assert state.history.relation(first, branch).text == "Random seed 1 + Median after round 2"
    assert state.history.relation(branch, first).text == "Random seed 0 + Mean after round 2"
    median = press(state, "start")
    assert state.history.relation(median, branch).text == "Mean until round 2"


def test_a_table_without_a_column_is_compared_with_the_whole_one(state):
    whole = press(state, "start")
    state.set_experiment(state.experiment.changed(task=task(exclude=["bmi"])))
    assert state.history.reference(press(state, "start")) is whole and difference(state).verdicts["accuracy"] == "worse"
    assert names(state) == ["bmi included", "bmi excluded"]
    assert "<td>–</td><td>bmi</td>" in Ticked(find(state.folder)).html()
    state.set_experiment(state.experiment.changed(task=task(test=0.3)))
    assert state.history.reference(press(state, "start")) is None


def test_a_baseline_is_renamed_after_what_differs_and_repetitions_have_one_number(state):
    state.options.baseline = "no mitigation"
    press(state, "start", fairness="fair_thresholds")
    state.options.baseline = ""
    press(state, "start", "start", "start", fairness="", attack="sign_flip")
    attacked = ["Sign flipping", "Sign flipping (2)", "Sign flipping (3)"]
    assert names(state) == ["No attack, No mitigation", "Group thresholds", *attacked]
    state.clear()
    assert press(state, "start", aggregate="median").name == "Median"


def test_a_choice_has_the_same_words_everywhere():
    settings = Settings(
        fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=40), attack=fl.SignFlip(malicious=0.1))
    )
    everyone = settings.experiment
    set_role(settings, 13, "excluded")
    e = settings.experiment
    texts = relation(everyone, e).text, slot_words(everyone, e, "schedule"), chips(e)[0].text
    assert {*texts} == {"Client 13 excluded"}
    assert slot_words(e, everyone, "schedule") == "All clients"
    choose(settings, "clients", 50)
    assert relation(e, settings.experiment).text == "50 clients"


@pytest.mark.parametrize(("method", "key"), [(fl.FedProx(), "method.mu"), (fl.FedAdam(), "method.lr")])
def test_a_methods_argument_reports_no_other_change(method, key):
    assert choose(Settings(fl.Experiment(task=fl.Digits(), method=method)), key, 0.7) == ""
