"""Boosted trees and k-means on real tables against scikit-learn on the pooled data: the figures in the manual."""

import re
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from sklearn import datasets
from sklearn.cluster import KMeans
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor

import fedlab_widgets as fl

ROOT = Path(__file__).parents[3]
REGRESSIONS = "Diabetes", "Parkinsons", "Counties"
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:.*(one bin|has grown)")]


def shipped(pattern, **options):
    files = sorted((ROOT / "data").glob(pattern))
    return pd.concat([pd.read_csv(file, skipinitialspace=True, na_values="?", **options) for file in files],
                     ignore_index=True)


TABLES = {   # the target is the last column
    "Breast cancer": lambda: datasets.load_breast_cancer(as_frame=True).frame,
    "Wine": lambda: datasets.load_wine(as_frame=True).frame,
    "Iris": lambda: datasets.load_iris(as_frame=True).frame,
    "Digits": lambda: datasets.load_digits(as_frame=True).frame,
    "Heart disease": lambda: shipped("heart_disease/processed.*", header=None).add_prefix("x").eval("x13 = x13 > 0"),
    "Adult": lambda: shipped("adult/adult.data.gz", header=None).add_prefix("x"),
    "Diabetes": lambda: datasets.load_diabetes(as_frame=True, scaled=False).frame,
    "Parkinsons": lambda: shipped("parkinsons/*.gz").eval("y = total_UPDRS").drop(
        columns=["subject#", "motor_UPDRS", "total_UPDRS"]),
    "Counties": lambda: shipped("counties/*.gz")[["college", "homeownership", "income", "turnout"]]}
each_table = pytest.mark.parametrize("name", [
    "Heart disease", "Diabetes",
    pytest.param("Breast cancer", marks=pytest.mark.release), pytest.param("Wine", marks=pytest.mark.release),
    pytest.param("Iris", marks=pytest.mark.release), pytest.param("Digits", marks=pytest.mark.release),
    pytest.param("Adult", marks=pytest.mark.release), pytest.param("Parkinsons", marks=pytest.mark.release),
    pytest.param("Counties", marks=pytest.mark.release)])


def federated(name, recipe):
    """The table, its test rows, and an experiment whose three clients hold a third of the sorted targets each."""
    frame = TABLES[name]()
    y = frame.iloc[:, -1]
    frame[frame.columns[-1]] = y = y if name in REGRESSIONS else y.factorize(sort=True)[0]
    test = np.random.default_rng(0).random(len(frame)) < 0.3
    task = fl.from_frame(frame, frame.columns[-1], test=test, validation=0,
                         kind="regression" if name in REGRESSIONS else "classification")
    order = np.argsort(np.asarray(y), kind="stable")
    shards = [shard.tolist() for shard in np.array_split(order[~test[order]], 3)]
    return frame, test, fl.recipe(recipe).changed(task=task, partition=shards, evaluate={"every": 100})


def documented(name):
    """The trees' score, scikit-learn's, and the inertia."""
    manual = (ROOT / "notebooks/docs/assets/method_results.toml").read_text("utf-8")
    return [*map(float, re.search(rf"^\| {name} \| [\d,]+ \|.*\| (\S+) \| (\S+) \| (\S+) \|$", manual, re.M).groups())]


@pytest.mark.release
@pytest.mark.parametrize("name", ["Heart disease", "Diabetes", "Breast cancer", "Wine", "Iris", "Digits", "Adult",
                                  "Parkinsons", "Counties"])
def test_trees_score_like_scikit_learn(name, tmp_path):
    frame, test, experiment = federated(name, "boosted-trees")
    history = fl.run(experiment.changed(rounds=40), out=tmp_path / "run", progress=False).history
    ours = history["r2" if name in REGRESSIONS else "accuracy"].iloc[-1]
    x, y = pd.get_dummies(frame.iloc[:, :-1]), frame.iloc[:, -1]
    pooled = (HistGradientBoostingRegressor if name in REGRESSIONS else HistGradientBoostingClassifier)(
        learning_rate=0.3, max_iter=10, max_depth=4, max_bins=32, min_samples_leaf=1, early_stopping=False,
        l2_regularization=0.5 if name in REGRESSIONS else 1).fit(x[~test], y[~test]).score(x[test], y[test])
    tolerance = 0.4 / np.sqrt(test.sum())   # about one standard error of an accuracy
    assert ours > pooled - tolerance
    assert [ours, pooled] == pytest.approx(documented(name)[:2], abs=tolerance)


@each_table
def test_k_means_equals_scikit_learn(name, tmp_path):
    experiment = federated(name, "k-means")[2]
    data = experiment.task.load()
    x = data.x.double().numpy()
    init = x[np.random.default_rng(0).choice(len(x), 4, replace=False)] * 0.99   # no sample is equally far from two
    run = fl.run(experiment.changed(net=fl.Centres(clusters=4, init=init), rounds=5, precision="float64"),
                 out=tmp_path / "run", progress=False)
    pooled = KMeans(4, init=init, n_init=1, max_iter=5, tol=0).fit(x)
    np.testing.assert_allclose(run.model().centres.detach(), pooled.cluster_centers_, atol=1e-9)
    assert run.history.inertia.iloc[-1] == pytest.approx(documented(name)[2], abs=0.01)
