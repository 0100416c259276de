"""`Run.predict_proba` gives the probabilities that the run's metrics see, whatever the model returns."""

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn

import fedlab_widgets as fl

X = np.random.default_rng(0).normal(size=(120, 3)).astype(np.float32)
Y = (X[:, 0] > 0).astype(int)


def trained(task, folder, **changes):
    return fl.run(fl.Experiment(task, partition=fl.IID(clients=2), rounds=1, **changes), folder / "run", progress=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    "outputs, last, loss",
    [
        (2, nn.Identity(), None),
        (2, nn.LogSoftmax(1), nn.NLLLoss()),
        (2, nn.Softmax(1), lambda p, y: -p.gather(1, y[:, None]).log().mean()),
        (1, nn.Identity(), nn.BCEWithLogitsLoss()),
        (1, nn.Sigmoid(), nn.BCELoss()),
    ],
)
def test_logits_and_probabilities_give_those_of_plain_pytorch(tmp_path, outputs, last, loss):
    task = fl.from_arrays(X[:100], Y[:100], test=(X[100:], Y[100:]), loss=loss)
    run = trained(task, tmp_path, net=nn.Sequential(nn.Linear(3, outputs), last))
    logits = run.model()[0](torch.from_numpy(X[100:])).detach()
    expected = logits.softmax(1) if outputs == 2 else torch.cat([(-logits).sigmoid(), logits.sigmoid()], 1)
    np.testing.assert_allclose(run.predict_proba(X[100:]), expected, atol=1e-6)
    np.testing.assert_allclose(run.predict().probabilities, expected, atol=1e-6)


@pytest.mark.slow
def test_a_table_is_prepared_and_needs_no_group_for_its_thresholds(tmp_path):
    frame = pd.DataFrame(100 * X, columns=[*"abc"]).assign(group=[*"uv"] * 60, outcome=Y)
    run = trained(fl.from_frame(frame, "outcome", sensitive="group"), tmp_path, fairness=fl.FairThresholds())
    probabilities = run.predict_proba(frame)
    assert probabilities.sum(1) == pytest.approx(1)
    assert probabilities.argmax(1).tolist() == run.predict(frame, thresholds=False).tolist()


def test_regression_is_refused(tmp_path):
    with pytest.raises(fl.BadInput):
        trained(fl.from_arrays(X, X[:, 0]), tmp_path).predict_proba(X)
