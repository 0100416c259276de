"""What picking a method sets, and what it leaves alone."""

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.supplied import supplied_in
from fedlab_widgets.experiments.wishes.settings import Settings
from fedlab_widgets.studies.sweep_methods import changed
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS

from .driving import form_of
from .recipes import VARIED

pytestmark = pytest.mark.slow

DEFENCES = [name for name, entry in BOOK.items() if entry.tag == "robust to liars"]
ONE_ATTACKER = next(quick.experiment for quick in STARTS if quick.experiment.attack)


def picked(start, *names):
    form = form_of(start)
    for name in names:
        form.settings.choose_method(name)
    form.close()
    return form.settings.experiment


def train(model, loader, client):
    pass


def rule(updates, weights):
    return weights @ updates


@pytest.fixture
def own():
    data, test = (TensorDataset(sign * torch.eye(20), torch.arange(20) % 2) for sign in (1, -1))
    return fl.Experiment(task=fl.from_datasets(data, test=test, name="<my> data"), net=nn.Linear(20, 2),
                         partition=[range(8), range(8, 15)], local=train, aggregate=rule)


@pytest.mark.parametrize("name", VARIED)
def test_the_lab_requests_and_sweeps_agree_on_an_entry(name):
    setting = fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(), local=fl.SGD(lr=0.03))
    found = picked(setting, name)
    if not is_method(name):   # a scenario is loaded whole
        assert found == fl.recipe(name)
        return
    assert picked(setting, name, "fedavg") == setting
    if found != setting:   # else it waits with its reason, and the sweep marks or refuses it
        assert found == changed(setting, {"method": name}) and found.name == name
        asked = Settings(setting)
        asked.recipe(name)
        assert asked.finish() == found


@pytest.mark.release
@pytest.mark.parametrize("name", BOOK)
def test_they_agree_on_every_entry(name):
    test_the_lab_requests_and_sweeps_agree_on_an_entry(name)


@pytest.mark.parametrize("name", DEFENCES)
def test_a_defence_keeps_the_current_attack(name):
    for start in (ONE_ATTACKER, fl.recipe("backdoor").changed(**{"local.epochs": 1})):   # FRL counts only epochs
        found = picked(start, name)
        assert (found.name, found.attack, found.aggregate) == (name, start.attack, fl.recipe(name).aggregate)


def test_a_defence_is_tried_in_the_setting_of_the_attack():
    expected = fl.recipe("alie").changed(name="krum", method="krum")
    assert picked(None, "alie", "krum") == picked(None, "alie", "bulyan", "krum") == expected
    assert picked(None, "alie", "krum", "fedavg") == fl.recipe("alie").changed(method=fl.FedAvg())
    assert picked(ONE_ATTACKER, "backdoor").attack == fl.Backdoor()


def test_privacy_goes_with_the_entry_that_brought_it_unless_it_was_edited():
    form = form_of()
    form.settings.choose_method("dp-fedavg")
    form.settings.submit({"privatise.clip": 2.0})
    form.settings.choose_method("fedadam")
    assert (form.settings.experiment.method, form.settings.experiment.privatise.clip) == (fl.FedAdam(), 2.0)
    assert picked(fl.recipe("dp-fedavg"), "fedprox").privatise == fl.recipe("dp-fedavg").privatise
    form.close()


@pytest.mark.parametrize("name", VARIED)
def test_no_method_discards_own_data_or_model(own, name):
    for start in ("fedavg", "my name"):
        found = picked(own.changed(name=start), name)
        assert (found.task, supplied_in(found.net)) == (own.task, own.net), start
        assert found.partition == own.partition or found.partition.clients == 1, start


@pytest.mark.release
@pytest.mark.parametrize("name", BOOK)
def test_no_recipe_of_the_book_discards_own_data_or_model(own, name):
    test_no_method_discards_own_data_or_model(own, name)


def test_another_method_replaces_the_users_training_and_keeps_their_aggregator(own):
    setting = own.changed(method=fl.FedAvg())
    assert picked(own, "krum") == own   # it waits, since it has an aggregator of its own
    assert picked(own.changed(aggregate=None), "ifca").net.of == own.net
    assert picked(own, "fedprox", "krum", "ifca", "fedavg") == setting and setting.aggregate == own.aggregate


@pytest.mark.parametrize("slot, label, other", [
    ("task", "<my> data", "digits"), ("net", "Linear", "mlp"), ("partition", "Your indices", "iid"),
    ("local", "train", "sgd"), ("aggregate", "rule", "median")])
def test_menus_list_objects_by_name_and_lead_back_to_them(own, slot, label, other):
    form = form_of(own)
    menu = form.field(slot).control
    assert menu.label == label
    assert not {"torch module", "training function", "aggregation function", "datasets"} & dict(menu.options).keys()
    assert not [field.path for field in form.fields() if field.path.endswith(("sha256", "title", "indices"))]
    assert all(len(section.summary()) < 60 for section in form.sections.values())
    menu.value = other
    assert getattr(form.settings.experiment, slot).name == other
    menu.label = label
    assert form.settings.experiment == own
    form.close()


def test_natural_language_requests_keep_own_objects(own):
    found = fl.wish("fedprox, 7 rounds", own).experiment
    assert (found.task, found.net, found.partition, found.rounds) == (own.task, own.net, own.partition, 7)


def test_copied_code_refers_to_objects_by_name(own):
    own = own.changed(**{"local.batch": 4})
    code = own.to_python()
    names = {"task": own.task, "model": own.net.value, "indices": own.partition.indices, "train": train, "rule": rule}
    assert all(f"# Define `{name}` first" in code for name in names) and "sha256" not in code
    exec(code, names)
    assert names["experiment"] == own
