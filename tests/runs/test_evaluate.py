"""`Run.evaluate` gives the recorded metrics when it is given the run's own test set."""

import numpy as np
import pandas as pd
import pytest
from sklearn.metrics import matthews_corrcoef
from torch import nn

import fedlab_widgets as fl

X = np.random.default_rng(0).normal(size=(1125, 3)).astype(np.float32)  # the last batch has one sample
SIGN = (X[:, 0] + X[:, 1] ** 2 > 1).astype(int)


def trained(task, folder, **changes):
    return fl.run(fl.Experiment(task, partition=fl.IID(clients=2), rounds=1, **changes), folder / "run", progress=False)


def assert_recorded(run, found):
    assert found.keys() >= {run.metric, *(run.experiment.task.metrics or ()), "loss"}
    assert found == pytest.approx({name: run.reported[name] for name in found}, rel=1e-4)


@pytest.mark.slow
@pytest.mark.parametrize(
    "y, options, net",
    [
        (SIGN + 1, {"metrics": ["roc_auc", "f1", matthews_corrcoef], "positive": 2}, "logistic"),
        (np.array(["no", "yes"])[SIGN], {"loss": nn.CrossEntropyLoss(label_smoothing=0.2)}, "logistic"),
        (SIGN, {"loss": nn.BCELoss()}, nn.Sequential(nn.Linear(3, 1), nn.Sigmoid())),
        (SIGN, {"loss": nn.NLLLoss(), "metrics": ["log_loss"]}, nn.Sequential(nn.Linear(3, 2), nn.LogSoftmax(1))),
        (SIGN, {"metrics": ["log_loss"]}, nn.Sequential(nn.Linear(3, 1), nn.Sigmoid())),
        (SIGN, {"metrics": ["log_loss"]}, nn.Sequential(nn.Linear(3, 2), nn.Softmax(1))),
        (50 + 9 * X[:, 0], {}, "mlp"),
        (50 + 9 * X[:, :1], {}, nn.Sequential(nn.Linear(3, 1), nn.Softplus())),
        (50 + 9 * X[:, :2], {"loss": nn.L1Loss()}, "mlp"),
    ],
)
def test_arrays(tmp_path, y, options, net):
    run = trained(fl.from_arrays(X[:100], y[:100], test=(X[100:], y[100:]), **options), tmp_path, net=net)
    assert_recorded(run, run.evaluate(X[100:], y[100:]))


def test_a_table_with_thresholds(tmp_path):
    frame = pd.DataFrame(100 * X, columns=[*"abc"])
    frame = frame.assign(group=np.where(X[:, 1] > 1, "u", "v"), outcome=np.array(["no", "yes"])[SIGN])
    task = fl.from_frame(frame[:600], "outcome", sensitive="group", test=frame[600:])
    run = trained(task, tmp_path, fairness=fl.FairThresholds())
    assert (run.predict(frame) != run.predict(frame, thresholds=False)).any()
    assert_recorded(run, run.evaluate(frame[600:], frame.outcome[600:]))


@pytest.mark.slow
def test_a_built_in_task_takes_class_indices(tmp_path):
    run = trained(fl.HeartDisease(), tmp_path)
    data = run.experiment.task.load()
    assert_recorded(run, run.evaluate(data.test_x, data.test_y))


@pytest.mark.slow
def test_targets_that_do_not_fit_are_refused(tmp_path):
    run = trained(fl.from_arrays(X, SIGN + 1), tmp_path)
    for y in (SIGN, SIGN[:5] + 1, np.tile(SIGN + 1, 2), None):
        with pytest.raises(fl.BadInput):
            run.evaluate(X, y)
