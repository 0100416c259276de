"""The rates of `run.groups`, against Fairlearn."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_folder import SPEC

GENERATOR = np.random.default_rng(0)
X = GENERATOR.normal(size=(600, 3))
GROUP = np.where(X[:, 1] > 0, "b", "a")
SCORE = X[:, 0] + X[:, 1] + GENERATOR.normal(size=600)


def run_on(task, path):
    experiment = fl.Experiment(task=task, partition=fl.IID(clients=2), local=fl.SGD(epochs=2), rounds=2)
    return fl.open_run(fl.run(experiment, path / "run").path)


@pytest.mark.slow
@pytest.mark.parametrize(("edges", "favourable"), [([0], 0), ([-1, 1], 2), ([0], 1)])
def test_rates_equal_fairlearn(edges, favourable, tmp_path):
    metrics = pytest.importorskip("fairlearn.metrics")
    run = run_on(fl.from_arrays(X, np.digitize(SCORE, edges), group=GROUP, favourable=favourable), tmp_path)
    held = run.predict(on="validation")
    functions = {
        "samples": metrics.count,
        "base_rate": lambda actual, _: actual.mean(),
        "selection_rate": metrics.selection_rate,
        "tpr": metrics.true_positive_rate,
        "fpr": metrics.false_positive_rate,
    }
    expected = metrics.MetricFrame(
        metrics=functions,
        y_true=held.targets == favourable,
        y_pred=held.predictions == favourable,
        sensitive_features=held.groups,
    )
    assert [*run.groups] == ["accuracy", *functions]
    np.testing.assert_allclose(run.groups[[*functions]], expected.by_group)
    assert np.ptp(run.groups.tpr) == pytest.approx(run.reported["opportunity_gap"])


def test_rate_among_no_samples_is_nan(tmp_path):
    run = run_on(fl.from_arrays(X, ((SCORE > 0) & (GROUP == "b")).astype(int), group=GROUP), tmp_path)
    assert run.groups.tpr.isna().to_dict() == {"a": True, "b": False}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("y", "columns"), [(SCORE, ["rmse", "samples"]), (np.digitize(SCORE, [-1, 1]), ["accuracy", "samples"])]
)
def test_there_are_no_rates_without_a_favourable_label(y, columns, tmp_path):
    groups = run_on(fl.from_arrays(X, y, group=GROUP), tmp_path).groups
    assert [*groups] == columns
    assert [*groups.dropna().index] == ["a", "b"]


def test_rates_do_not_need_the_users_parts(tmp_path):
    run = fl.run(fl.Experiment(local=fl.SGD(steps=1), rounds=1), tmp_path / "run")
    expected = run.groups
    spec = run.path / SPEC
    spec.write_text(spec.read_text().replace('"mean"', '"undefined_rule"'))
    assert "tpr" in expected
    assert fl.open_run(run.path).groups.equals(expected)
