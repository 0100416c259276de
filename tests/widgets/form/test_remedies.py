"""Fairness in the form: between whom, then the remedies that fit, from any slot."""

import pytest
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import _CATALOGUE, WATCHERS
from fedlab_widgets.experiments.remedies import remedies, taken_out
from fedlab_widgets.widgets.form.search import Search
from fedlab_widgets.widgets.state.run_options import RunOptions

from .driving import form_of

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def evener():
    """A remedy between clients that is an aggregator."""
    @fl.part
    class Evener(fl.Aggregate):
        """Let clients that are served badly count more."""

        fair_between = "clients"
        even: bool = False
        power: float = Field(1.0, ge=0, le=5, description="how much more they count")

    yield Evener
    del _CATALOGUE["aggregate"]["evener"]
    WATCHERS.clear()


@pytest.fixture
def form(evener):
    return form_of()


def typed(form, path, value):
    """What the page sends when somebody chooses."""
    control = form.field(path).control
    control.set_state({"index": [v for _, v in control.options].index(value)})


def line(form):
    return form.sections["Fairness"].button.description


def menu(form, path="fairness"):
    return {value for _, value in form.field(path).control.options}


def test_first_between_whom_then_the_remedies_that_fit(form):
    whom, node = form.field("fairness|between").control, form.sections["Fairness"].nodes[0]
    assert whom.value == "" and len(node.box.children) == 1   # nobody: nothing else is asked
    typed(form, "fairness|between", "clients")
    assert "evener" in menu(form) and "parity_penalty" not in menu(form) and len(node.box.children) == 2
    typed(form, "fairness|between", "groups")
    assert "parity_penalty" in menu(form) and "evener" not in menu(form)
    assert form.settings.experiment == fl.Experiment() and line(form).startswith("Fairness: no mitigation")


def test_an_aggregator_as_remedy_goes_as_it_came(form, evener):
    form.settings.load(fl.Experiment(aggregate="median", rounds=7))
    typed(form, "fairness|between", "clients")
    typed(form, "fairness", "evener")
    assert form.settings.experiment == fl.Experiment(aggregate="evener", rounds=7) and "Evener" in line(form)
    strength = form.field("aggregate.power")
    assert [leaf.path for leaf in form.fields() if leaf.path.startswith("aggregate.")][0] == strength.path   # on top
    strength.slider.set_state({"position": 0.5})
    assert form.settings.experiment.aggregate == evener(power=2.5)
    typed(form, "fairness|between", "groups")   # puts back what was there, and asks for one of the other kind
    assert form.settings.experiment == fl.Experiment(aggregate="median", rounds=7)
    typed(form, "fairness", "parity_penalty")
    assert form.settings.experiment.fairness == (fl.ParityPenalty(),)
    typed(form, "fairness|between", "")
    assert form.settings.experiment == fl.Experiment(aggregate="median", rounds=7)


def test_who_comes_back_finds_the_remedy_as_it_was(form, evener):
    form.settings.load(fl.Experiment(fairness=fl.ParityPenalty(weight=8)))
    typed(form, "fairness|between", "")
    assert form.settings.experiment == fl.Experiment()
    typed(form, "fairness|between", "clients")
    typed(form, "fairness", "evener")
    typed(form, "fairness|between", "groups")
    assert form.settings.experiment == fl.Experiment(fairness=fl.ParityPenalty(weight=8))
    form.settings.submit({"aggregate": "median"})
    typed(form, "fairness|between", "clients")
    assert form.settings.experiment == fl.Experiment(aggregate="evener")
    typed(form, "fairness|between", "")
    assert form.settings.experiment == fl.Experiment(aggregate="median")
    form.settings.load(fl.Experiment(fairness="reweigh"))
    form.settings.load(fl.Experiment())   # another experiment: nothing to come back to
    typed(form, "fairness|between", "groups")
    assert form.settings.experiment == fl.Experiment()


def test_one_remedy_takes_the_place_of_another(form):
    form.settings.load(fl.Experiment(fairness="parity_penalty"))
    typed(form, "fairness", "steer")
    assert form.settings.experiment == fl.Experiment(fairness="steer")
    typed(form, "fairness", "")
    assert form.settings.experiment == fl.Experiment() and form.field("fairness|between").control.value == "groups"


def test_several_by_hand_show_right_and_stay_whole(form, evener):
    made = fl.Experiment(fairness=[fl.Reweigh(), fl.ParityPenalty(weight=4)], aggregate=evener(power=3))
    form.settings.load(made)
    assert form.settings.experiment is made
    assert [form.field(p).control.value for p in ("fairness", "fairness|1", "fairness|2")] == [
        "reweigh", "parity_penalty", "evener"]
    assert form.field("fairness.1.weight").control.value == 4.0
    typed(form, "fairness|1", "steer")
    assert form.settings.experiment == made.changed(fairness=[fl.Reweigh(), fl.Steer()])
    typed(form, "fairness", "")
    assert form.settings.experiment == made.changed(fairness="steer")
    form.settings.load(fl.Experiment())
    assert form.field("fairness|between").control.value == ""


def test_another_is_added_beside_the_first(form):
    node = form.sections["Fairness"]
    node.build()
    form.settings.load(fl.Experiment(fairness="reweigh"))
    node.nodes[0].add.click()
    assert form.settings.experiment.fairness == (fl.Reweigh(),)
    typed(form, "fairness|1", "parity_penalty")
    assert form.settings.experiment.fairness == (fl.Reweigh(), fl.ParityPenalty())


def test_what_does_not_fit_is_off_and_a_refused_choice_says_why(form):
    form.settings.load(fl.Experiment(aggregate="median"))
    typed(form, "fairness|between", "groups")
    leaf = form.field("fairness")
    leaf.control._handle_custom_msg("focus", [])
    marks = {v: mark for (_, v), mark in zip(leaf.control.options, leaf.control.marks, strict=True) if mark}
    assert marks["fair_weights"]["note"] == "not with Median" and "reweigh" not in marks
    typed(form, "fairness", "fair_weights")   # a page that had not heard yet
    assert "ignores weights" in form.settings.problem and form.settings.experiment == fl.Experiment(aggregate="median")
    typed(form, "fairness", "reweigh")
    assert form.settings.problem == "" and form.settings.experiment.fairness == (fl.Reweigh(),)


def test_search_sets_a_remedy_of_any_kind(form):
    box = Search(form.settings, form.reveal, RunOptions())
    box.choose("fairness/reweigh")
    assert "<b>Reweighing</b>" in box.said
    assert form.settings.experiment.fairness == (fl.Reweigh(),)
    assert form.field("fairness|between").control.value == "groups"


def test_remedies_of_an_experiment_and_the_same_without(evener):
    e = fl.Experiment(fairness=[fl.Reweigh(), fl.Steer()], aggregate="evener", rounds=3)
    assert [*remedies(e)] == ["fairness.0", "fairness.1", "aggregate"]
    assert e.changed(**taken_out(e, remedies(e))) == fl.Experiment(rounds=3)
    assert taken_out(e, ["fairness.0"]) == {"fairness": (fl.Steer(),)}
