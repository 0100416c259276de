"""`run.model`, `run.predict`, the history and the summary speak of the same model."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli.tables import words

pytestmark = pytest.mark.filterwarnings("ignore:.*Without client= you get")
ALONE = {"task": fl.Digits(), "net": fl.Logistic(), "local": fl.SGD(lr=0.3), "rounds": 3,
         "distribute": fl.LocalLayers(), "name": "alone"}


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    def run(name, **fields):
        return fl.run(fl.Experiment(**ALONE | fields), out=tmp_path_factory.mktemp("runs") / name, progress=False)

    return {"one": run("one", partition=fl.IID(clients=1)),
            "two of four": run("two", partition=fl.IID(clients=4), schedule=fl.Synchronous(clients=(1, 3))),
            "ditto": run("ditto", partition=fl.Shards(clients=6), distribute=fl.Broadcast(), personalise=fl.OwnModel())}


def right(run, **client):
    data = run.experiment.task.load()
    return float(np.mean(run.predict(data.test_x, **client) == data.test_y.numpy()))


def said(run):
    return words(run, run.history[run.history.accuracy.notna()])[0]


@pytest.mark.slow
def test_of_one_client_that_keeps_all_to_itself_it_is_that_clients(runs):
    run = runs["one"]
    assert right(run) == pytest.approx(run.history.accuracy.iloc[-1]) == right(run, client=0) and right(run) > 0.8
    assert f": {100 * right(run):.1f}%" in said(run)


def test_where_everybody_learns_alone_somebody_must_be_named(runs, refused):
    run = runs["two of four"]
    refused(run.model, "there is no global model", "as in client=1")
    refused(lambda: run.model(client=0), "client = 0", "never participated")
    assert right(run, client=1) > 0.7


def test_clients_that_may_not_train_are_scored_but_have_no_model_for_the_test_set(runs):
    run = runs["two of four"]
    last, each = run.history.iloc[-1], run.clients.accuracy
    assert each.notna().all()
    assert last.mean_client == pytest.approx(each.mean()) and last.worst_client == each.min()
    assert last.accuracy == pytest.approx((right(run, client=1) + right(run, client=3)) / 2)


@pytest.mark.slow
def test_the_summary_names_clients_own_models_and_the_model_of_all(runs):
    run, last = runs["ditto"], runs["ditto"].history.iloc[-1]
    assert last.shared_accuracy == pytest.approx(right(run))
    assert last.accuracy == pytest.approx(np.mean([right(run, client=i) for i in range(6)]), abs=1e-6)
    assert f"Personalised accuracy after round {last['round']:.0f}: {100 * last.mean_client:.1f}%" in said(run)
    assert f"global test set {100 * last.accuracy:.1f}%" in said(run)
    assert f"The global model reaches {100 * right(run):.1f}% on the test set" in said(run)
