"""`run.clients` has what the user gets by predicting each client's own test and validation table."""

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.metrics import f1_score
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.stored.revisions import Change

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def tables(rows, seed):
    rng, found = np.random.default_rng(seed), {}
    for shift, name in enumerate(("east", "north", "west")):
        sex = rng.integers(2, size=rows)
        x = rng.normal(size=(rows, 3)) + sex[:, None]
        ill = x[:, shift] > rng.normal(0.5, 0.5, rows)
        found[name] = pd.DataFrame(x, columns=[*"abc"]).assign(sex=sex, ill=ill.astype(int))
    return found


TRAIN, VALIDATION, TEST = tables(100, 0), tables(40, 1), tables(90, 2)


def experiment(test=TEST, metrics=None, **setting):
    task = fl.from_frame(
        TRAIN, "ill", sensitive="sex", test=test, validation=VALIDATION, keep_rows=True, metrics=metrics
    )
    return fl.Experiment(**{"task": task, "net": fl.Logistic(), "rounds": 3} | setting)


def accuracies(run, held, **how):
    return [(run.predict(table, client=name, **how).astype(int) == table.ill).mean() for name, table in held.items()]


@pytest.mark.slow
@pytest.mark.parametrize(
    "setting",
    [{}, {"method": fl.LocalOnly()}, {"method": fl.Centralised()}, {"fairness": [fl.FairThresholds(scope="local")]}],
)
def test_each_client_is_scored_with_the_model_that_it_uses(setting, tmp_path):
    run = fl.open_run(fl.run(experiment(**setting), out=tmp_path / "run").path)
    assert run.clients[["train", "held_out", "test_samples"]].to_numpy().tolist() == [[100, 40, 90]] * 3
    assert run.clients.test_accuracy.tolist() == pytest.approx(accuracies(run, TEST))
    assert run.clients.accuracy.tolist() == pytest.approx(accuracies(run, VALIDATION))
    samples = run.predict(on="test").to_frame()
    own = samples[samples.client == samples.get("owner", samples.client)]
    assert np.allclose((own.target == own.prediction).groupby(own.client).mean(), run.clients.test_accuracy)


@pytest.mark.slow
def test_early_stopping_reports_the_selected_model(tmp_path):
    run = fl.run(experiment(rounds=20, local=fl.SGD(lr=20), evaluate={"patience": 2}), out=tmp_path / "run")
    assert run.selected_round < len(run.rows)
    assert run.clients.test_accuracy.tolist() == pytest.approx(accuracies(run, TEST, best=True))
    assert run.clients.test_accuracy.mean() == pytest.approx(run.reported["accuracy"])
    assert run.clients.accuracy.tolist() == pytest.approx(accuracies(run, VALIDATION, best=True))
    assert run.clients.accuracy.tolist() != pytest.approx(accuracies(run, VALIDATION))
    assert np.ptp(run.groups.selection_rate) == pytest.approx(run.reported["parity_gap"])
    selected, last = run.counts(run.selected_round), run.counts(len(run.rows))
    assert np.array_equal(run.counts(), selected) and np.array_equal(run.predictions().counts, selected)

    earlier = fl.open_run(run.path)
    earlier.events[0].settings["revision"] = Change.TABLES_OF_SELECTED_MODEL.revision - 1
    assert earlier.clients.accuracy.tolist() == pytest.approx(accuracies(run, VALIDATION))
    assert np.array_equal(earlier.counts(), last) and not np.array_equal(last, selected)


@pytest.mark.slow
@pytest.mark.parametrize("as_dataset", [False, True])
def test_many_clients_with_many_classes_keep_their_names_and_accuracies(as_dataset, tmp_path):
    y = np.random.default_rng(0).integers(20, size=12_000)
    x, names = np.eye(20, dtype=np.float32)[y // 2], [f"ward {i % 1200:04}" for i in range(len(y))]
    if as_dataset:
        task = fl.from_datasets(TensorDataset(torch.tensor(x), torch.tensor(y)), client=names)
    else:
        task = fl.from_arrays(x, y, client=names)
    schedule = fl.Synchronous(sampler=fl.UniformSampler(m=20))
    run = fl.run(fl.Experiment(task=task, schedule=schedule, personalise=fl.FineTune(), rounds=1), tmp_path / "run")
    table = fl.open_run(run.path).clients
    assert run.counts() is None and "ward" not in run.experiment.to_json()
    assert table.name.tolist() == [f"ward {client:04}" for client in table.index]
    assert table.accuracy.mean() == pytest.approx(run.reported["mean_client"])
    assert (table.accuracy - table.shared_accuracy).mean() == pytest.approx(run.reported["gain_mean"])
    unevaluated = max(set(range(1200)) - set(table.index))
    assert run._client_id(f"ward {unevaluated:04}") == unevaluated


@pytest.mark.slow
def test_clients_without_test_or_training_data(tmp_path):
    run = fl.run(experiment({"west": TEST["west"], "abroad": TEST["east"]}, "f1"), out=tmp_path / "run")
    expected = f1_score(TEST["west"].ill, run.predict(TEST["west"]).astype(int))
    assert run.clients.test_samples.tolist() == [0, 0, 90]
    assert run.clients.test_f1.tolist() == pytest.approx([np.nan, np.nan, expected], nan_ok=True)
    assert run.predict(on="test").clients.tolist() == [2] * 90 + [-1] * 90


def test_predictions_keep_their_client_when_batches_are_reordered(tmp_path):
    test = {"east": TEST["east"].assign(ill=0), "north": TEST["north"].assign(ill=1)}
    found = fl.run(experiment(test, "loss"), out=tmp_path / "run").predict(on="test")  # batched by group
    assert found.clients.tolist() == found.targets.tolist() != sorted(found.targets)


@pytest.mark.parametrize("recipe", [None, "federated-mf"])
def test_the_clients_results_average_to_the_global_one(recipe, tmp_path):
    clicks = pd.DataFrame(np.random.default_rng(0).integers(30, size=(400, 2)), columns=["user", "item"])
    setting = fl.Experiment(task=fl.HeartDisease())
    if recipe:
        setting = fl.recipe(recipe).changed(task=fl.from_interactions(clicks, "user", "item"), clients_per_round=30)
    run = fl.run(setting.changed(rounds=1), out=tmp_path / "run")
    tested = run.clients.query("test_samples > 0")
    mean = np.average(tested[f"test_{run.metric}"], weights=None if recipe else tested.test_samples)
    assert mean == pytest.approx(run.reported[run.metric])


@pytest.mark.slow
def test_a_stopped_run_resumes_in_another_process(tmp_path, stopped, warm_python):
    half = fl.open_run(stopped(experiment(), tmp_path / "half", 1))
    assert half.clients.test_accuracy.tolist() == pytest.approx(accuracies(half, TEST))
    warm_python("import sys, fedlab_widgets as fl; fl.open_run(sys.argv[1]).resume()", half.path)
    assert fl.open_run(half.path).clients.equals(fl.run(experiment(), out=tmp_path / "whole").clients)


@pytest.mark.slow
def test_tuning_accepts_the_clients_validation_data(tmp_path):
    fl.sweep(experiment(), seeds=1, tune={"local.lr": [1e-9, 0.1]}, tune_seeds=1, workers=1, out=tmp_path / "sweep")
    run = max((fl.open_run(file.parent) for file in tmp_path.rglob("events.jsonl")), key=lambda run: len(run.rows))
    assert run.clients.held_out.tolist() == [40] * 3
