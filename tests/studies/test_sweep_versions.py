"""A stored sweep never mixes definitions, splits, clients or versions of the user's code without a mark."""

from functools import partial

import numpy as np
import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.compat.sweep_versions import MIXED
from fedlab_widgets.studies import sweep_grid
from fedlab_widgets.studies.sweep_calls import EDITED

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
X = np.random.default_rng(0).normal(size=(120, 2)).astype("float32")
ONE, TWO = {"method": ["fedavg"]}, {"method": ["fedavg", "fedadam"]}


def setting(metric="accuracy", x=X, **slots):
    task = fl.from_arrays(x, (X[:, 0] > 0).astype(int), client=np.arange(len(X)) % 3, metrics=[metric])
    return fl.Experiment(task=task, rounds=1, evaluate=fl.Evaluation(readings=(fl.Accuracy(),)), **slots)


def unstratified(e):
    return e.changed(task=e.task.model_copy(update={"stratified": False, "scaling_follows_model": False}))


@pytest.fixture
def sweep(tmp_path):
    return partial(fl.sweep, seeds=1, out=tmp_path, workers=1)


@pytest.fixture
def earlier(sweep, monkeypatch):
    def store(e, axes):
        with monkeypatch.context() as patch:
            patch.setattr(sweep_grid, "ready", partial(sweep_grid.ready, revision=7))
            sweep(unstratified(e), axes)
    return store


def test_earlier_metric_definitions_are_marked_beside_new_ones(sweep, earlier):
    earlier(setting("f1"), ONE)
    assert not sweep(setting("f1"), ONE).marks
    with pytest.warns(match=MIXED):
        found = sweep(setting("f1"), ONE, seeds=2)
    assert [*map(bool, found.data.marks)] == [True, False]
    with pytest.warns(match=MIXED):
        assert MIXED in fl.open_sweep(found.path).summary().caption


def test_a_new_row_gets_the_stored_clients_unless_others_are_named(sweep, earlier):
    earlier(setting(partition=fl.Noisy(of=fl.IID())), ONE)
    for partition, expected in (fl.Noisy(), fl.IID()), (fl.Noisy(of=fl.IID(clients=2)), fl.IID(clients=2)):
        found = sweep(setting(partition=partition), TWO if expected == fl.IID() else ONE)
        assert {fl.open_run(found.path / at).experiment.partition.of for at in found.data.folder} == {expected}
        assert not found.marks


def test_an_earlier_split_is_marked_beside_a_new_one(sweep, earlier):
    e = setting()
    earlier(e, {"task": {"all": unstratified(e).task}})
    with pytest.warns(match=MIXED):
        assert [*sweep(e, {"task": {"all": e.task, "fewer": setting(x=X[:, :1]).task}}).marks] == ["all"]


def test_rows_from_before_an_edit_of_the_model_are_marked(sweep):
    scale = 1.0

    class Scaled(nn.Linear):
        def forward(self, x):
            return super().forward(x) * scale

    e = setting(net=Scaled(2, 2))
    sweep(e, TWO)
    assert not fl.open_sweep(sweep(e, ONE).path).marks
    scale = 0.01
    assert fl.open_sweep(sweep(e, ONE).path).marks == {"FedAdam": EDITED}
