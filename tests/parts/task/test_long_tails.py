"""Default regression copes with long-tailed features."""

import numpy as np
import pandas as pd
import pytest
from sklearn.linear_model import LinearRegression
from sklearn.metrics import r2_score

import fedlab_widgets as fl

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
FEATURES = ["income", "rooms"]


def houses(size, seed):
    """The long tail matters for the price, so cutting it off would not do."""
    rng = np.random.default_rng(seed)
    frame = pd.DataFrame({"income": rng.normal(size=size), "rooms": rng.lognormal(size=size)})
    frame.loc[:2, "rooms"] = [900, 400, 300]
    return frame.assign(price=frame.income + frame.rooms / 20 + rng.normal(0, 0.5, size))


@pytest.mark.parametrize("net", [fl.Logistic(), pytest.param(fl.MLP(), marks=pytest.mark.release)])
def test_it_comes_close_to_least_squares(net, tmp_path):
    train, test = houses(6000, 0), houses(3000, 1)
    task = fl.from_frame(train, "price", test=test, validation=0)
    run = fl.run(fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=6), tmp_path / "run")
    reference = LinearRegression().fit(train[FEATURES], train.price).score(test[FEATURES], test.price)
    assert run.reported["r2"] > reference - 0.1
    assert r2_score(test.price, run.predict(test)) == pytest.approx(run.reported["r2"], abs=1e-4)
