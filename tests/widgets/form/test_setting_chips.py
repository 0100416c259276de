"""Controls and chips together show everything that runs, and nothing stays behind when a choice is replaced."""

import re

import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import paths_in
from fedlab_widgets.experiments.labels import EXAMPLES
from fedlab_widgets.experiments.methods.choices import without_choices
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.paths import has_path
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.scenarios import experiments_of
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.main_controls import controls
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS
from fedlab_widgets.widgets.state.settings.setting_chips import chips, without
from tests.entries import featured

from .driving import form_of
from .recipes import VARIED

pytestmark = pytest.mark.slow

SHOWN = ("task", "clients", "partition", "parameter", "method", "aggregate", "fairness", "privatise", "epsilon")
SCENARIOS = [experiments_of(entry) for entry in featured()]
EVERY = [*(e for pair in SCENARIOS for e in pair), *(each.experiment for each in (*STARTS, *BOOK.values()))]
PLAIN = fl.Experiment()
some_or_all = pytest.mark.parametrize("experiments", [
    pytest.param([*SCENARIOS[0], *(each.experiment for each in STARTS), *map(fl.recipe, VARIED)], id="some"),
    pytest.param(EVERY, id="all", marks=pytest.mark.release)])


def screen(e):
    shown = controls(e, None)
    return *((shown[key].value, shown[key].text) for key in SHOWN), *chips(e)


@pytest.fixture
def form():
    form = form_of()
    yield form
    form.close()


@pytest.mark.parametrize("path, value, word", [
    ("local.lr", 0.5, "0.5"), ("rounds", 7, "7"), ("seed", 3, "3"), ("local.steps", 4, "4"),
    ("schedule.sampler", fl.UniformSampler(m=6), "50%"), ("schedule.clients", (0, 1, 2, 5), "0–2, 5"),
    ("attack", fl.SignFlip(malicious=0.2, scale=10), "20%"), ("aggregate.f", 1, "1"), ("evaluate.every", 5, "5"),
    ("net", nn.Linear(3, 2), "Linear"), ("evaluate.readings", PLAIN.evaluate.readings[::-1], "Accuracy")])
def test_one_change_is_one_chip_that_undoes_it(path, value, word):
    start = fl.Experiment(aggregate="krum", partition=fl.Dirichlet(clients=12, alpha=3))
    e = start.changed(**{path: value})
    (chip,) = chips(e)
    assert chip.path == path and word in chip.text and without(e, path) == start


def test_a_keyword_of_a_function_is_a_chip_without_its_data():
    def rule(updates, weights, anchor=()):
        return weights @ updates

    start = fl.Experiment(aggregate=rule)
    e = start.changed(**{"aggregate.anchor": (1.25, 2.25, 3.25)})
    (chip,) = chips(e)
    assert "1.25" not in chip.text and without(e, chip.path) == start != e


def test_a_required_value_names_what_requires_it():
    e = next(e for e in EVERY if e.privatise and e.privatise.name == "distributed_dp" and e.name == "fedavg")
    with pytest.raises(fl.BadInput, match="DistributedDP"):
        without(e, "encode")


def test_the_examples_are_known_by_name():
    assert tuple(each.experiment.name for each in STARTS) == EXAMPLES


@pytest.mark.parametrize("recipes", [
    ("scaffold", "dp-fedavg", "vertical"), pytest.param(BOOK, marks=pytest.mark.release)], ids=["some", "all"])
def test_a_method_from_the_menu_has_no_chips(form, recipes):
    for name in filter(is_method, recipes):
        form.settings.load(PLAIN)
        form.settings.choose_method(name)
        assert chips(form.settings.experiment) == [], name


@some_or_all
def test_different_experiments_look_different_and_every_chip_can_go(experiments):
    seen = {}
    for e in experiments:
        for _ in range(40):
            for each in (e, e.changed(name="fedavg")):
                assert dict(seen.setdefault(screen(each), each)) == dict(each)
            paths = [chip.path for chip in chips(e)]
            assert len({*paths}) == len(paths) and all(has_path(e, path) for path in paths)
            for path in paths:
                try:
                    e = without(e, path)
                    break
                except fl.BadInput:
                    continue
            else:
                break
        # Only these choices of a menu require a part that the menus do not show.
        assert not paths or e.partition.splits_columns or (paths, e.privatise.name) == (["encode"], "distributed_dp")


@some_or_all
def test_every_number_and_switch_of_every_part_changes_the_screen(experiments):
    places = {(path, type(part)): (e, part) for e in experiments for path, part in paths_in(e)}
    for (path, _), (e, part) in places.items():
        before = screen(e)
        for name, value in part:
            if type(value) in (bool, int, float):
                other = {bool: not value, int: value + 1, float: value / 2 or 0.25}[type(value)]
                try:
                    changed = e.changed(**{f"{path}.{name}": other})
                except fl.BadInput:
                    continue
                assert changed == e or screen(changed) != before, (e.name, path, name)


@some_or_all
def test_fedavg_after_any_scenario_or_recipe_is_fedavg_or_waits(form, experiments):
    for e in experiments:
        form.settings.load(e)
        form.settings.choose_method("fedavg")
        method = without_choices(form.settings.experiment).method   # the other menus keep their choices
        is_fedavg = type(method) is fl.FedAvg and dict(method.defined()).keys() <= {"aggregate", "encode"}
        assert form.settings.problem or is_fedavg, e.name
        assert form.settings.experiment.privatise == e.privatise


@pytest.mark.parametrize("name", ["fedsgd", "centralised"])
def test_the_values_that_define_a_loaded_method_go_with_it(form, name):
    form.settings.load(fl.recipe(name))
    form.settings.choose_method("fedavg")
    e = form.settings.experiment
    assert (e.local.steps, e.local.batch, e.stated_clients) == (None, PLAIN.local.batch, 10)


@pytest.mark.parametrize("how", ["menu", "way out"])
def test_an_aggregator_takes_its_momentum_with_it_and_leaves_later_edits(form, how):
    form.settings.load(start := fl.Experiment(task=fl.Digits(), partition=fl.IID()))
    choose(form.settings, "aggregate", "collaborators")
    choose(form.settings, "epochs", 2)
    assert form.settings.experiment.local.momentum == 0.9
    if how == "way out":
        form.settings.resolve(form.settings.experiment.changed(method=fl.FedAvg()))
    else:
        choose(form.settings, "aggregate", "mean")
    assert form.settings.experiment == start.changed(**{"local.epochs": 2})


def test_a_mitigation_takes_its_schedule_with_it(form):
    choose(form.settings, "fairness", "election")
    choose(form.settings, "fairness", "")
    assert form.settings.experiment == PLAIN


@some_or_all
def test_the_code_of_every_scenario_names_no_other_recipe_and_reproduces_it(experiments):
    for e in experiments:
        exec(code := e.to_python(), names := {})
        assert names["experiment"] == e and {*re.findall(r'fl\.recipe\("(.*?)"', code)} <= {e.name}
