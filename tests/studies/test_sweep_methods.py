"""A row of the method axis runs the method that it is named after, and tables rank methods by a fitting metric."""

import warnings

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep import Grid
from fedlab_widgets.studies.sweep_methods import changed
from fedlab_widgets.studies.tune import Trial, Tuning
from fedlab_widgets.widgets.runs.runs_table import RunsTable
from fedlab_widgets.widgets.state.baselines import baseline_of

BASE = fl.Experiment(task=fl.Digits(), net=fl.MLP(hidden=(8,)), partition=fl.Dirichlet(clients=3, alpha=0.1), rounds=1,
                     local=fl.SGD(lr=0.3, batch=16), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
DP = {"privatise": fl.CentralDP(), "aggregate": fl.Mean(weights="uniform", denominator="expected")}


def ours(model, loader, client):
    pass


class MySGD(fl.SGD):
    name = "my_sgd"


class MyServer(fl.ServerSGD):
    pass


OWN_METHODS = {
    "local": {"local": MySGD(lr=0.3, batch=16)}, "correct": {"local.correct": fl.Proximal(mu=1)},
    "built-in local": {"local": fl.HeadThenBody(lr=0.3, batch=16), "distribute": fl.LocalLayers(layers=("1.*",))},
    "server": {"method": MyServer()}, "aggregate": {"method": fl.Median()},
    "function": {"method": lambda updates, weights: updates[0]}, "encode": {"method": fl.TopK()},
    "personalise": {"method": fl.FineTune()}, "fairness": {"method": fl.PropFair()},
    "gossip": {"aggregate": fl.Gossip(topology=fl.Ring()), "distribute": fl.OwnModels()},
    "schedule": {"schedule": fl.Election(size=2, spread=0)}}


@pytest.mark.slow
@pytest.mark.parametrize("own, name", [
    ("local", "fedavg"), ("correct", "mine"), ("built-in local", "fedadam"), ("server", None),
    ("aggregate", None), ("function", None), ("encode", None),
    ("personalise", None), ("fairness", None), ("gossip", "mine"), ("schedule", "fedadam")])
def test_a_row_does_not_depend_on_the_method_of_the_experiment(own, name):
    e = BASE.changed(**OWN_METHODS[own], **({"name": name} if name else {}))
    for method in ("fedavg", "scaffold", "fedadam", "ditto", "fedper", "qsgd", "fedbuff"):
        assert changed(e, {"method": method}) == changed(BASE, {"method": method})
    assert changed(e, {"method": "fedavg"}) == BASE == baseline_of(e, "fedavg").changed(name="fedavg")


def test_a_training_function_is_replaced(tmp_path):
    grid = Grid.of(BASE.changed(local=ours), {"method": ["fedavg"], "local.lr": [0.3]}, out=tmp_path)
    assert [cell.local for cell in grid.cells.values()] == [fl.SGD(lr=0.3)]


@pytest.mark.slow
@pytest.mark.parametrize("conditions", [
    DP, {"local": fl.Adam(lr=0.02)}, {"local": fl.PrivateSGD()}, {"encode": fl.SecureAggregation()},
    {"attack": fl.SignFlip()},
    {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=2), dropout=0.1), "network": fl.AccessLines()}])
def test_conditions_stay_without_a_warning(conditions, tmp_path):
    e = BASE.changed(**conditions)
    with warnings.catch_warnings(action="error"):
        grid = Grid.of(e, {"method": ["fedavg", "fedadam"]}, out=tmp_path)
    assert [*grid.cells.values()] == [e, e.changed(method="fedadam")]
    assert grid.found([]).private == (conditions is DP or "private_sgd" in e.to_json())


@pytest.mark.parametrize("method, local", [
    ("lora", fl.SGD()), ("ffa-lora", fl.AdamW(lr=1e-4, steps=4, batch=2)), ("mhr", fl.Adam(lr=0.02)),
    ("diloco", fl.PrivateSGD())])
def test_a_recipe_with_adamw_keeps_the_settings_optimiser(method, local):
    assert changed(BASE.changed(local=local), {"method": method}).local == local
    assert changed(BASE.changed(local=local, name=method), {"method": method}).local == local


def test_an_axis_varies_a_chosen_part_beside_the_methods(tmp_path):
    grid = Grid.of(BASE.changed(encode=fl.TopK()), {"method": ["fedavg"], "encode.fraction": [0.5]}, out=tmp_path)
    assert [cell.encode for cell in grid.cells.values()] == [fl.TopK(fraction=0.5)]


def test_the_users_model_stays_and_a_methods_wrapper_goes():
    e = fl.recipe("gossip").changed(net=fl.SoftMask(of=fl.Logistic()))
    assert changed(e, {"method": "fedavg"}).net == changed(e, {"method": "gossip"}).net == fl.Logistic()


@pytest.fixture(scope="module")
def personalised(tmp_path_factory):
    return fl.sweep(BASE, {"method": ["fedavg", "ditto"]}, seeds=1, out=tmp_path_factory.mktemp("runs"), progress=False)


@pytest.mark.slow
def test_personalised_methods_are_ranked_on_the_clients_own_data(personalised):
    own = personalised.data.mean_client.tolist()
    assert personalised.table()["mean"].tolist() == personalised.figure().data["mean"].tolist() == own
    for text in (personalised.to_latex(), personalised.to_csv()):
        assert all(f"{100 * value:.1f}" in text for value in own)
    assert all("ersonalised" in personalised.summary(read).caption for read in (None, "accuracy", "loss"))
    runs = [fl.open_run(personalised.path / folder) for folder in personalised.data.folder]
    assert fl.compare(runs).data["mean"].tolist() == own
    shown = {row["accuracy"] for row in RunsTable(personalised.path).table["rows"]}
    assert shown == {f"{personalised.data.accuracy[0]:.1%}", f"Personalised {own[1]:.1%}"}


@pytest.mark.slow
@pytest.mark.parametrize("methods, changes, metric", [
    (["fedavg", "centralised"], {}, "accuracy"), (["fedavg", "local-only"], {}, "mean_client"),
    (["ditto"], {"attack": fl.Backdoor()}, "mean_client"), (["ditto"], {"evaluate.validation": 0}, "accuracy")])
def test_the_default_metric(methods, changes, metric, tmp_path):
    found = fl.sweep(BASE.changed(**changes), {"method": methods}, seeds=1, out=tmp_path, progress=False)
    assert found.default_metric == metric


def test_tuning_reports_the_metric_that_it_ranks_personalised_models_by():
    trials = Trial({"local.lr": 0.1}, 30, held_out=0.8, score=0.4), Trial({"local.lr": 1}, 30, held_out=0.9, score=0.3)
    summary = Tuning(fl.recipe("ditto"), {"local.lr": 0.1}, trials).summary()
    assert "90.0%" in summary and "80.0%" in summary and "30.0%" not in summary
