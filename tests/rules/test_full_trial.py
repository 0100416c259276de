"""Every method gets a full trial: the setting's whole optimiser, the whole grid, and another try after an accident."""

import itertools
from functools import cache
from unittest import mock

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.experiments.methods.swap import separate
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.studies.sweep_grid import Grid
from fedlab_widgets.studies.sweep_tuning import Search
from tests.experiments.methods.named_methods import NAMED

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

METHODS = [*NAMED, *(cls for cls in fl.catalogue("local").values()   # k-means and trees have no optimiser
                     if issubclass(cls, fl.Method) and cls.holds_setting and cls.__module__.startswith(fl.__name__))]
SGD, ADAM = fl.SGD(epochs=2, batch=8), fl.Adam(lr=0.01, epochs=2, batch=8)
# For each field, an optimiser on which it matters, and another value.
FIELDS = {"lr": (SGD, 0.05), "epochs": (SGD, 1), "steps": (SGD, 1), "batch": (SGD, 6), "momentum": (SGD, 0.5),
          "weight_decay": (SGD, 0.1), "clip": (SGD, 0.01), "schedule": (SGD, "cosine"), "stragglers": (SGD, 1.0),
          "keep_momentum": (SGD.with_settings(momentum=0.5), True),
          "lr_end": (SGD.with_settings(schedule="linear", lr_end=0.1), 0.5),
          "lr_decay": (SGD.with_settings(schedule="exponential"), 0.5),
          "lr_every": (SGD.with_settings(schedule="step"), 1),
          "beta1": (ADAM, 0.5), "beta2": (ADAM, 0.5), "eps": (ADAM, 0.1), "keep": (ADAM, True)}
OF_ADAM, MOMENTUM = {"beta1", "beta2", "eps", "keep"}, {"momentum", "keep_momentum"}
REFUSED = {
    fl.SCAFFOLD: OF_ADAM | {"keep_momentum"},   # these three read this round's gradients from the update
    fl.FedNova: OF_ADAM | {"keep_momentum"},
    fl.QFedAvg: OF_ADAM,
    fl.PFedMe: OF_ADAM | MOMENTUM,   # its outer step is an interpolation
    fl.Vertical: OF_ADAM | MOMENTUM | {"weight_decay", "steps", "stragglers"}}   # it takes its own steps
SMALL = {"public_samples": 4, "server_steps": 1, "size": 2, "k": 2, "candidates": 2, "selected": 2, "threshold": 0.5}


@cache
def usual_setting():
    y = torch.arange(40) % 2
    x = torch.randn(40, 4, generator=torch.Generator().manual_seed(0)) + y[:, None]
    group = torch.arange(40) // 2 % 2
    task = fl.from_arrays(x[:30], y[:30], group[:30], favourable=1, test=(x[30:], y[30:], group[30:]))
    return fl.Experiment(task=task, partition=fl.IID(clients=2), net=fl.MLP(hidden=(8, 8)), local=SGD, rounds=2,
                         evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))


@cache
def setting(cls=fl.FedAvg):
    e = usual_setting()
    if cls is fl.FedBN:
        with torch.random.fork_rng(devices=()):
            torch.manual_seed(0)
            return e.changed(net=nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Linear(4, 2)))
    if cls is fl.DomainAdversarial:   # client 0 is its target
        return e.changed(schedule=fl.Synchronous(clients=(1,)))
    return e


@cache
def varied(field):
    optimiser, value = FIELDS[field]
    return setting().changed(local=optimiser, **{f"local.{field}": value}).local


@cache
def changes(cls):
    method = cls(**{name: value for name, value in SMALL.items() if name in cls.model_fields})
    return {"method": method, **(method.example() if getattr(cls, "needs_columns", False) else {})}


def trained(e):
    """The clients' weights after the last round."""
    plan, executor = ready(e, None, "cpu", workers=1)
    state = begin(plan)
    for _ in range(e.rounds):
        state, events = run_round(plan, state, executor, lambda: False)
        assert not [event.mark for event in events if getattr(event, "mark", "")]
    if not e.local.has_global_model:
        world, rows = plan.predictors(state, torch.arange(1))
        return nn.utils.parameters_to_vector(world.module(rows[0]).parameters())
    return plan.start_models(state, torch.arange(min(2, plan.world.clients)))


def test_every_field_of_the_optimisers_is_tried():
    assert {*fl.SGD.model_fields, *fl.Adam.model_fields, *fl.AdamW.model_fields} - {"correct"} == FIELDS.keys()


def check_fields(cls, fields):
    accepted = {}
    for field in fields:
        wanted = setting(cls).model_copy(update={"local": varied(field)})
        if field in REFUSED.get(cls, ()):
            problems = wanted.problems(**changes(cls))
            assert problems and all(problem.fix for problem in problems), field
        else:
            accepted[field] = wanted.changed(**changes(cls))
            assert separate(accepted[field])[1].local == wanted.local, field
    without = cache(lambda optimiser: trained(setting(cls).changed(local=optimiser).changed(**changes(cls))))
    for field in accepted:
        assert (trained(accepted[field]) - without(FIELDS[field][0])).abs().max() > 1e-6, field


@pytest.mark.slow
def test_each_field_of_the_optimiser_has_an_effect_under_fedavg():
    check_fields(fl.FedAvg, FIELDS)


@pytest.mark.slow
@pytest.mark.parametrize("cls", [fl.FedLC, *REFUSED])
def test_some_fields_of_the_optimiser_have_an_effect_or_a_reason_to_be_refused(cls):
    check_fields(cls, ("schedule", "momentum", "clip", "beta1"))


@pytest.mark.release
@pytest.mark.parametrize("cls", METHODS)
def test_each_field_of_the_optimiser_has_an_effect_or_a_reason_to_be_refused(cls):
    check_fields(cls, FIELDS)


@pytest.mark.slow
@pytest.mark.parametrize("classes", [[fl.FedAvg, fl.FedProx, fl.MOON, fl.FedLC],
                                     pytest.param(METHODS, marks=pytest.mark.release)], ids=["some", "all"])
def test_every_method_gets_the_whole_grid_of_its_own_settings(classes, tmp_path):
    tune = {"local.lr": [0.1], "method.mu": [0.5, 1], "method.tau": [0.1, 0.2, 0.3]}
    methods = {cls.__name__: changes(cls)["method"] for cls in classes
               if setting(cls) == setting() and len(changes(cls)) == 1}
    search = Search.of(Grid.of(setting(), {"method": methods}, 1, tmp_path, tune=tune), tune, 1)
    for name, method in methods.items():
        own = [values for path, values in tune.items() if path == "local.lr" or path[7:] in type(method).model_fields]
        tried = [tuple(search.settings(trial).values()) for trial in search.candidates if trial[0] == name]
        assert tried == [*itertools.product(*own)], name


def swept(out, methods, **options):
    return fl.sweep(setting(), {"method": methods}, seeds=1, out=out, workers=1, progress=False, **options)


@pytest.mark.slow
def test_every_output_states_the_trials(tmp_path):
    found = swept(tmp_path, [fl.FedAvg(), fl.FedProx()], tune={"local.lr": [0.1], "method.mu": [1, 2, 3]}, tune_seeds=1)
    for each in (found, fl.open_sweep(tmp_path)):
        assert each.table().trials.tolist() == [1, 3] and each.table(formatted=True).Trials.tolist() == ["1", "3"]
        assert all("FedAvg (1) and FedProx (3)" in text for text in (each.to_latex(), each.methods_text()))


@pytest.mark.slow
@pytest.mark.parametrize("error, options", [
    (KeyError("a bug"), {}),
    (torch.OutOfMemoryError("out of memory"), {"tune": {"local.lr": [0.05]}, "tune_seeds": 1, "shard": (0, 1)})])
def test_a_failure_is_never_silent_and_is_retried(tmp_path, error, options):
    def call(name="sweep"):
        return swept(tmp_path / name, [fl.FedLC()], **options)

    with mock.patch.object(fl.FedLC, "train", side_effect=error):
        if isinstance(error, KeyError):
            with pytest.raises(KeyError):
                call()
        for again in (call, lambda: fl.open_sweep(tmp_path / "sweep")):
            with pytest.warns(match=error.args[0]):
                assert again().data.status.tolist() == ["failed"]
    assert call().data.loss.tolist() == call("undisturbed").data.loss.tolist()


def test_divergence_is_not_retried(tmp_path):
    methods = {"Steep": {"local.lr": 100, "local.weight_decay": 10, "local.epochs": 10}}
    assert swept(tmp_path, methods).data.status.tolist() == ["failed"]
    [log] = tmp_path.rglob("events.jsonl")
    written = log.read_bytes()
    assert swept(tmp_path, methods).data.status.tolist() == ["failed"] and log.read_bytes() == written
