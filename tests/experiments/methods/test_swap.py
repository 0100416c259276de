"""A swap replaces the whole method and keeps the setting, or is refused with a problem."""

import itertools
import pickle
import re
from functools import cache

import pytest
import torch
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.experiments.methods.recipes import recipe_changes
from fedlab_widgets.experiments.methods.swap import separate
from fedlab_widgets.experiments.recipes import BOOK
from tests.experiments.methods.named_methods import NAMED

pytestmark = pytest.mark.slow

BASE = fl.Experiment(name="trial", task=fl.Digits(), partition=fl.Dirichlet(clients=20), rounds=10)
BOUNDED = fl.Mean(weights="uniform", denominator="expected")
SETTINGS = {
    "defaults": BASE,
    "clipping and sampling": BASE.changed(local=fl.SGD(lr=0.03, clip=1.0),
                                          schedule=fl.Synchronous(sampler=fl.UniformSampler(m=10))),
    "steps and speeds": BASE.changed(local=fl.SGD(steps=3, batch=None), schedule=fl.Synchronous(spread=0.3),
                                     net=fl.Logistic()),
    "Adam": BASE.changed(local=fl.Adam()),
    "DP-SGD": BASE.changed(local=fl.PrivateSGD()),
    "central DP": BASE.changed(privatise=fl.CentralDP(), aggregate=BOUNDED),
    "secure aggregation": BASE.changed(encode=fl.SecureAggregation())}


class Ours(fl.Method):
    mu: float = 0.5


class Slow(fl.Method):
    lr: float = 0.01


def train(model, loader, client):
    pass


@cache
def methods_of_recipes():
    """Each distinct method, by the name of its first recipe."""
    names = {}
    for name, entry in BOOK.items():
        names.setdefault(entry.experiment.method, name)
    return {name: method for method, name in names.items()}


def refusal(make):
    with pytest.raises(fl.BadInput) as caught:
        make()
    assert caught.value.problems and all(isinstance(problem, fl.Problem) for problem in caught.value.problems)
    return caught.value.problems


def test_every_recipe_is_its_method_on_its_setting():
    for name, entry in BOOK.items():
        e = entry.experiment
        assert separate(e)[1].changed(method=e.method, name=name) == e == e.changed(method=e.method), name


@pytest.mark.parametrize("cls", NAMED)
def test_a_named_method_is_its_recipes(cls):
    method = fl.recipe(cls.recipe).method
    assert method == cls() and type(method) is cls is getattr(fl, cls.__name__) and cls.__name__ in dir(fl)
    assert cls().label == BOOK[cls.recipe].label and pickle.loads(pickle.dumps(method)) == method
    assert cls in (fl.LocalOnly, fl.Centralised) or re.search(r"Source: .*\d{4}", cls.__doc__, re.S)


@pytest.mark.parametrize("cls", NAMED)
def test_every_argument_reaches_a_part_and_is_read_back(cls):
    for name in cls.model_fields.keys() - fl.Algorithm.model_fields.keys():
        value = getattr(cls(), name)
        other = {bool: lambda v: not v, int: lambda v: v + 1, float: lambda v: v / 2 or 0.5,
                 tuple: lambda v: v[:-1] or ("1.*",), type(None): lambda v: True, str: {"loss": "rate"}.get}
        method = cls(**{name: other[type(value)](value)})
        found = BASE.changed(net=fl.MLP(hidden=(8, 8)), method=method)
        assert method != cls() and repr(found.method) == repr(method)
        assert found.changed(**{f"method.{name}": value}).method == cls()


@pytest.mark.parametrize("title, stride", [
    ("DP-SGD", 6), ("central DP", 6), ("secure aggregation", 6),
    *(pytest.param(title, 1, marks=pytest.mark.release) for title in SETTINGS)])
def test_no_recipes_method_changes_a_setting_in_silence(title, stride):
    setting, methods, fitted = SETTINGS[title].changed(name="fedavg"), methods_of_recipes(), set()
    always_fitting = {"fedavg", "fedprox", "fedadam", "fedntd"}
    for name in sorted(always_fitting.union([*methods][::stride])):
        try:
            e = setting.changed(method=methods[name])
        except fl.BadInput as error:
            assert error.problems and all(problem.paths for problem in error.problems), name
            continue
        fitted.add(name)
        if not isinstance(methods[name], (fl.LocalOnly, fl.Centralised)):
            assert e.changed(method=fl.FedAvg()) == setting and e.is_private >= setting.is_private, name
        assert fl.Experiment.from_json(e.to_json()) == e == e.changed(method=e.method), name
    assert always_fitting <= fitted and len(fitted) > 50 // stride


@pytest.mark.parametrize("stride", [4, pytest.param(1, marks=pytest.mark.release)])
def test_the_order_of_swaps_does_not_matter(stride):
    @fl.part
    class Nesterov(fl.SGD):
        """A user's subclass of an optimiser is a method."""

    setting = fl.Experiment(task=fl.Digits(), local=fl.SGD(lr=0.03, epochs=2), net=fl.MLP(hidden=(8,)))
    methods = [fl.FedAvg(), fl.SCAFFOLD(), fl.IFCA(), fl.FedBuff(), fl.FedRep(), fl.PFedMe(), Ours(mu=1),
               fl.FedAvg(aggregate=fl.Median()), fl.recipe("fed-pub").method, fl.FedAvg(local=Nesterov())]
    direct = [setting.changed(method=method) for method in methods]
    assert [e.method for e in direct] == methods
    pairs = [*itertools.permutations(zip(methods, direct, strict=True), 2)]
    for (_, first), (method, second) in pairs[::stride]:
        assert first.changed(method=method) == second


@pytest.mark.parametrize("method, name", [
    (fl.FedProx(mu=1), "fedprox"), (fl.FedLC(tau=2), "fedlc"), (Ours(), "Ours"), ("Multi-Krum", "multi-krum"),
    (fl.Ditto(aggregate="median"), "Ditto Median")])
def test_a_default_name_follows_the_method_and_a_chosen_one_stays(method, name):
    assert fl.Experiment(method=method).name == fl.recipe("scaffold").changed(method=method).name == name
    assert fl.Experiment(name="fedavg", method=method).name == "fedavg" and BASE.changed(method=method).name == "trial"


@pytest.mark.parametrize("setting, method, path", [
    ({"local.clip": 1.0}, train, "local.clip"), ({"local.steps": 3}, train, "local.steps"),
    ({"local": fl.Adam()}, train, "local"), ({"local": fl.PrivateSGD()}, train, "local"),
    ({"schedule.dropout": 0.2}, fl.FedBuff(), "schedule.dropout"), ({"net": fl.Logistic()}, fl.KMeans(), "net"),
    ({"local.lr": 0.3}, fl.recipe("fedkseed").method, "local.lr"), ({}, Ours(lr=0.3), "local.lr"),
    ({}, Slow(), "local.lr"), ({"encode": fl.SecureAggregation()}, fl.FedPAQ(), "encode"),
    ({"local.batch": None}, train, "local.batch"), ({}, fl.Adam(), "local")])
def test_a_value_that_a_method_cannot_keep_is_refused_with_its_fix(setting, method, path):
    e = BASE.changed(**setting)
    problems = refusal(lambda: e.changed(method=method))
    assert path in [problem.paths[-1] for problem in problems] and e.problems(method=method) == [*problems]
    if path not in ("net", "encode"):   # those fixes are the defaults, which the method then replaces
        assert e.changed(method=method, **{k: v for p in problems for k, v in p.changes[0].items()})


def test_a_decay_that_both_the_setting_and_the_method_have_a_field_for_applies_once():
    decay = {"local.schedule": "step", "local.lr_decay": 0.5}
    e = BASE.changed(**decay).changed(method=fl.HeteroFL())
    assert e == BASE.changed(method=fl.HeteroFL(), **decay) == BASE.changed(method=fl.HeteroFL()).changed(**decay)
    assert (e.local.lr_decay, e.local.base_optimiser.lr_decay, e.method) == (1, 0.5, fl.HeteroFL())


def test_the_constructor_lets_a_method_replace_defaults_but_no_given_value():
    assert fl.Experiment(method=Ours(lr=0.3), name="a") == fl.Experiment(local=Ours(lr=0.3), name="a")
    assert fl.Experiment(method=fl.FedProx(), aggregate="median").method == fl.FedProx(aggregate=fl.Median())
    assert refusal(lambda: fl.Experiment(method=Ours(lr=0.3), local=fl.SGD(lr=0.2)))[0].paths[-1] == "local.lr"
    assert refusal(lambda: fl.Experiment(method=fl.FedAdam(), server="server_momentum"))[0].paths[-1] == "server"
    assert refusal(lambda: fl.Experiment(method=fl.FedRep(), local=Ours()))[0].paths[-1] == "local"


@pytest.mark.parametrize("method, default", [
    (fl.FedAdam(), fl.ServerSGD()), (fl.FedPAQ(), fl.Uncompressed()), (fl.FedPer(), fl.Broadcast())])
def test_a_default_that_is_asked_for_does_not_give_way_to_the_method(method, default):
    for make in (fl.Experiment, BASE.changed):
        problem = refusal(lambda make=make: make(method=method, **{default.slot: default}))[0]
        assert problem.paths[-1] == default.slot


def test_a_mean_that_is_asked_for_replaces_the_methods():
    assert BASE.changed(method=fl.PowerOfChoice()).aggregate.weights == "uniform"
    assert BASE.changed(method=fl.PowerOfChoice(), aggregate=fl.Mean()).aggregate.weights == "samples"


def test_the_optimisers_paths_lead_through_a_method():
    changes = {"local.momentum": 0.9, "local.lr": 0.02, "local.steps": 4}
    e = BASE.changed(method=Ours()).changed(**changes)
    assert e == BASE.changed(**changes).changed(method=Ours()) == BASE.changed(method=Ours(), **changes)
    assert e.local.lr == 0.02 and e.changed(**{"method.mu": 2}) == e.changed(**{"local.mu": 2})
    assert e.changed(**{"local.momentum": 0, "local.epochs": 1}).local == Ours(lr=0.02)
    assert "base_optimiser" not in BASE.changed(method=Ours()).to_json()


@pytest.mark.release
def test_a_method_that_holds_an_optimiser_keeps_the_contracts():
    assert fl.check_part(Ours(base_optimiser=fl.SGD(momentum=0.5)))


def test_the_batch_size_of_data_loaders_is_a_default_that_no_method_loses():
    loaders = [DataLoader(TensorDataset(torch.eye(20), torch.arange(20) % 2), batch_size=5)] * 2
    setting = fl.Experiment(task=fl.from_datasets(loaders), name="a")
    assert fl.Experiment(task=setting.task, name="a", method=Ours()).local.batch == 5
    assert setting.changed(local=train).changed(method=fl.FedAvg()) == setting


@pytest.mark.parametrize("method", [3, "fedprix", "dp-fedavg", "alie", fl.SignFlip(), torch.nn.Linear(2, 2),
                                    fl.recipe("fedprox")])
def test_what_is_no_method_is_refused(refused, method):
    refused(lambda: BASE.changed(method=method), "method")
    refused(lambda: fl.Experiment(method=method), "method")


def test_invalid_arguments_are_refused_by_name(refused):
    refused(lambda: fl.FedProx(mu=-1), "mu", "-1")
    refused(lambda: fl.FedAdam(server="server_momentum"), "server")
    refused(lambda: BASE.changed(**{"method.mu": 1}), "mu")


@pytest.mark.parametrize("method", [fl.FedProx(mu=0.3), fl.FedPer(aggregate=fl.Median()), fl.FedNTD(), Ours(mu=2)])
@pytest.mark.parametrize("title", ["defaults", "Adam", "clipping and sampling"])
def test_exported_code_names_the_method(method, title):
    e, scope = SETTINGS[title].changed(method=method), {"Ours": Ours}
    exec(code := e.to_python(), scope)
    assert scope["experiment"] == e and f"{type(method).__name__}(" in code.partition("method=")[2]


def test_a_scenario_keeps_data_and_a_model_that_are_named_by_path():
    scenario = next(name for name, entry in BOOK.items() if entry.tag == "attacks")
    own = BASE.model_copy(update={"task": fl.TextFiles(path="notes"), "net": fl.HuggingFace(path="model")})
    assert "task" in recipe_changes(BASE, scenario) and not {"task", "net"} & recipe_changes(own, scenario).keys()
