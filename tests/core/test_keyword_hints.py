"""The keywords of other libraries get a hint, and the code in the hint gives the value that was meant."""

import inspect
import re
import warnings
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec import synonyms
from fedlab_widgets.core.spec.aliases import TABLE
from fedlab_widgets.experiments.path_aliases import SAMPLING
from fedlab_widgets.experiments.paths import value_at

DEFAULT = fl.Experiment()
FRAME = pd.DataFrame({"a": np.linspace(-1, 1, 40), "g": [*"uuvv"] * 10, "c": [*"pqrst"] * 8, "out": [0, 1] * 20})
X, Y = FRAME[["a"]].to_numpy(), FRAME["out"].to_numpy()
KEYWORDS, NEAR = TABLE["keywords"], TABLE["near"]
# A valid value that is not the default, by the last step of a path; 3 for any other.
VALUES = {
    "net": "logistic", "task": "digits", "aggregate": "median", "local": "adam", "server": "server_momentum",
    "partition": "iid", "privatise": "local_dp", "personalise": "fine_tune", "encode": "top_k",
    "schedule": "synchronous",
    "distribute": "last_sent", "fairness": ("reweigh",), "network": "access_lines", "attack": "label_flip",
    "probe": ("gradient_inversion",), "precision": "float64", "sampler": "poisson_sampler", "readings": ("accuracy",),
    "hidden": (8, 4), "delta": 1e-6, "name": "mine", "deterministic": True, "secret_noise": True, "feedback": False,
    "evaluate": fl.Evaluation(every=3), "method": fl.FedProx(),
    **dict.fromkeys(("momentum", "beta", "beta1", "beta2", "q", "malicious", "lr", "dropout", "spread", "lr_decay",
                     "fraction", "fraction_fit"), 0.3)}
SETTINGS = sorted({name for path, others in (*KEYWORDS.items(), *NEAR.items())
                   if not path.startswith(("task.", "run."))
                   for name in (path.split(".")[-1], *others.split())}
                  - {*synonyms._VALUES, "beta", "labels", "name", "metrics", "column", "partition_by",
                     "random_state", "dropout"})


def hint(call, *arguments, **keywords):
    with pytest.raises(fl.BadInput) as caught:
        call(*arguments, **keywords)
    return str(caught.value).removesuffix(".")


def experiments(text, value=None):
    """The path that each alternative of a hint names, and the experiment that its code makes."""
    found = [re.search(r"set ([\w.]+), as in (.*)", each).groups() for each in text.split(", or ")]
    scope = {"fl": fl, "experiment": DEFAULT, "value": value}
    found = [(SAMPLING[path][0] if path in SAMPLING else path, code) for path, code in found]
    return {path.replace("correct.", "local.correct.0.").replace("fairness.", "fairness.0."):
            eval(code.replace("...", "value"), scope) for path, code in found}


def arguments(text):
    return eval(f"dict({re.search(r'; (?:use|give) (.*?)(?: to .*)?$', text)[1]})", {"fl": fl})


def named(value):
    return tuple(map(named, value)) if isinstance(value, tuple) else getattr(value, "name", value)


@pytest.mark.slow
def test_the_hint_for_every_name_of_a_setting_sets_it():
    for name in SETTINGS:
        value = VALUES.get(synonyms.paths_called(name)[0].split(".")[-1], 3)
        made = experiments(hint(fl.recipe, "fedavg", **{name: value}), value)
        found = [named(value_at(e, path)) for path, e in made.items()]
        assert found and all(each == value for each in found), name


def test_every_field_of_an_experiment_is_in_the_table():
    assert fl.Experiment.model_fields.keys() - KEYWORDS.keys() == set()


@pytest.mark.parametrize("call", [
    fl.Experiment, DEFAULT.changed, fl.FedAvg, fl.QFedAvg, fl.Synchronous, fl.Mean,
    *(lambda f=f, **keywords: f(DEFAULT, **keywords) for f in (fl.run, fl.tune, fl.stream, fl.steps)),
    lambda **keywords: fl.sweep(DEFAULT, {"seed": [1]}, **keywords), lambda **keywords: fl.recipe("krum", **keywords),
    lambda **keywords: fl.from_arrays(X, Y, **keywords), lambda **keywords: fl.from_frame(FRAME, "out", **keywords)])
def test_every_call_turns_a_fraction_into_a_sampler(call):
    assert experiments(hint(call, min_fit_clients=5))["schedule.sampler.m"].schedule.sampler == fl.UniformSampler(m=5)


@pytest.mark.parametrize(("name", "value", "changes"), [
    ("fraction_evaluate", 0.5, {"evaluate.clients": 5}), ("fraction_eval", 0.0, {"evaluate.clients": 1}),
    ("num_clients_to_keep", 0, {"aggregate": fl.Krum(select=1)}),
    ("config", SimpleNamespace(num_rounds=4), {"rounds": 4}),
    ("betas", (0.8, 0.9), {"local": fl.Adam(beta1=0.8, beta2=0.9)}),
    ("hidden_layer_sizes", (20, 5), {"net.hidden": (20, 5)}), ("optimizer", "Adam", {"local": "adam"}),
    ("target_epsilon", 2, {"local": fl.PrivateSGD(epsilon=2)}),
    ("num-server-rounds", 4, {"rounds": 4})])
def test_values_are_translated(name, value, changes):
    assert next(iter(experiments(hint(fl.recipe, "fedavg", **{name: value})).values())) == DEFAULT.changed(**changes)


@pytest.mark.slow
def test_a_torch_optimiser_is_translated():
    made = torch.optim.SGD([torch.zeros(1)], lr=0.3, momentum=0.9)
    meant = fl.SGD(lr=0.3, momentum=0.9, weight_decay=0)
    assert arguments(hint(fl.Experiment, optimizer=made)) == {"local": meant}


@pytest.mark.parametrize(("cls", "name", "field"), [
    (fl.FedProx, "proximal_mu", "mu"), (fl.FedAdam, "eta", "lr"), (fl.FedYogi, "beta_1", "beta1"),
    (fl.FedAvgM, "server_momentum", "beta"), (fl.FedAvgM, "server_learning_rate", "lr"), (fl.QFedAvg, "q_param", "q"),
    (fl.SGD, "learning_rate", "lr"), (fl.ServerSGD, "learning_rate", "lr"), (fl.PrivateSGD, "max_grad_norm", "clip"),
    (fl.CentralDP, "target_epsilon", "epsilon"), (fl.PoissonSampler, "sample_rate", "q"),
    (fl.Evaluation, "tol", "min_delta")])
def test_a_part_or_method_takes_a_synonym_of_its_own_field(cls, name, field):
    assert cls(**{name: 0.3}) == cls(**{field: 0.3})


@pytest.mark.parametrize(("cls", "name", "field"),
                         [(fl.SGD, "step_size", "lr"), (fl.SignFlip, "attackers", "malicious")])
def test_a_part_names_its_own_field_for_a_near_synonym(cls, name, field):
    assert cls(**arguments(hint(cls, **{name: 0.3}))) == cls(**{field: 0.3})


def test_a_field_of_the_same_name_in_another_slot_is_not_offered():
    assert experiments(hint(fl.FedAdam, eta_l=0.3))["local.lr"] == DEFAULT.changed(**{"local.lr": 0.3})


@pytest.mark.parametrize(("cls", "name", "elsewhere"), [
    (fl.FairThresholds, "tol", "min_delta"), (fl.FairFed, "tol", "min_delta"), (fl.SGD, "server_lr", "server.lr"),
    (fl.Synchronous, "num_clients", "partition"), (fl.Adam, "beta", "fl."), (fl.FedAvg, "fraction", "attack")])
def test_a_hint_never_points_to_another_slot(cls, name, elsewhere):
    assert elsewhere not in hint(cls, **{name: 0.3})


@pytest.mark.slow
def test_the_hints_of_readers_work(tmp_path):
    FRAME.to_csv(file := tmp_path / "table.csv", index=False)
    for reader, given in ((fl.from_frame, (FRAME, "out")), (fl.from_file, (file, "out")), (fl.from_arrays, (X, Y))):
        assert reader(*given, **arguments(hint(reader, *given, train_size=0.7))).test_share == 0.3
        assert reader(*given, test_size=0.3).test_share == 0.3
    assert fl.from_file(file, target="out", encoding="utf-8").labels == ("0", "1")
    assert fl.from_frame(FRAME, "out", sensitive_features="g").groups == ("u", "v")


@pytest.mark.slow
def test_every_name_of_an_argument_leads_to_one_that_exists():
    takers = {"task": (fl.from_frame, fl.from_arrays, fl.from_graph), "run": (fl.run, fl.sweep)}
    for path, others in NEAR.items():
        slot, _, field = path.partition(".")
        if field and slot in takers:
            taker = next(f for f in takers[slot] if field in inspect.signature(f).parameters)
            for name in {*others.split()} - {*synonyms._VALUES}:
                assert arguments(hint(taker, *[None] * (1 + (taker is fl.sweep)), **{name: 3})) == {field: 3}, name


@pytest.mark.parametrize(("name", "value", "meant"), [
    ("n_jobs", -1, {"workers": None}), ("num_workers", 0, {"workers": 1}), ("verbose", 2, {"progress": True})])
def test_the_arguments_of_a_run(name, value, meant):
    assert arguments(hint(fl.run, DEFAULT, **{name: value})) == arguments(hint(fl.Experiment, **{name: value})) == meant


@pytest.mark.parametrize("name", [name for name in fl._LATER if name.startswith("from_")] + ["recipe"])
def test_an_unknown_keyword_is_still_a_type_error(name):
    with pytest.raises(TypeError) as caught:
        getattr(fl, name)(num_rounds=3)
    assert isinstance(caught.value, fl.BadInput) and experiments(str(caught.value))["rounds"].rounds == 3


def test_other_type_errors_and_the_line_of_a_warning_stay():
    with pytest.raises(TypeError) as caught:
        fl.from_frame()
    assert not isinstance(caught.value, fl.BadInput)
    with warnings.catch_warnings(record=True) as seen:
        warnings.simplefilter("always")
        fl.from_arrays(X * 1e5, Y)
    assert {warning.filename for warning in seen} == {__file__}


def test_names_of_other_libraries_lead_to_ours():
    for ours, others in TABLE["attributes"].items():
        assert callable(eval(ours))
        for name in others.split():
            with pytest.raises(AttributeError, match=f"{re.escape(ours)}$"):
                getattr(fl, name)
    with pytest.raises(AttributeError, match=r"fl\.FedAvg"):
        _ = fl.server.strategy


def test_advice_with_a_value_works():
    momentum, trimmed = re.findall(r"fl\.\w+\(.*?\)+", hint(fl.FedAvg, beta=0.2))
    assert (eval(momentum).beta, eval(trimmed, {"fl": fl, "clients_per_round": 20}).f) == (0.2, 4)
