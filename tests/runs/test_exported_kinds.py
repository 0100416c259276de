"""For each kind of task, the export predicts in the user's units, and reaches the metric that the run reported."""

import numpy as np
import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.runs.export.new_rows import predict

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

X = np.random.default_rng(0).normal(size=(160, 3)).astype("float32")
TRAIN, TEST = slice(100), slice(100, None)


def exported_predictions(y, folder, **settings):
    """The export's predictions for the test set, and the run's last metrics."""
    task = fl.from_arrays(X[TRAIN], y[TRAIN], test=(X[TEST], y[TEST]))
    experiment = fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=2, **settings)
    run = fl.run(experiment, out=folder / "run", progress=False)
    return predict(X[TEST], run.save_model(folder / "model")), run.history.iloc[-1]


def test_regression(tmp_path):
    y = 500 + 40 * X[:, 0]
    predicted, reported = exported_predictions(y, tmp_path)
    assert np.sqrt(np.mean((predicted - y[TEST]) ** 2)) == pytest.approx(reported.rmse, rel=1e-3)


def test_several_labels(tmp_path):
    y = (X > 0).astype("float32")
    predicted, reported = exported_predictions(y, tmp_path)
    assert np.mean((predicted == y[TEST]).all(1)) == pytest.approx(reported.accuracy)


def test_named_classes_from_a_single_logit(tmp_path):
    y = np.where(X[:, 0] > 0.3, "ill", "well")
    predicted, reported = exported_predictions(y, tmp_path, net=lambda: nn.Linear(3, 1))
    assert np.mean(predicted == y[TEST]) == pytest.approx(reported.accuracy)
