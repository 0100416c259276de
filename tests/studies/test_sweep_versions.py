"""A stored sweep never mixes definitions, splits, clients or versions of the user's code without a mark."""

from functools import partial

import numpy as np
import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.stored.sweep_versions import MIXED
from fedlab_widgets.studies.sweep_calls import EDITED
from tests.runs.test_older_versions import files_in, with_revision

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


def test_earlier_metric_definitions_are_marked_beside_new_ones(sweep):
    """Version 0.9 added seeds to the sweeps of earlier versions, so a stored sweep may hold both."""
    path = sweep(setting("f1"), ONE, seeds=2).path
    assert not fl.open_sweep(path).marks
    with_revision(path / "FedAvg/seed-0", 7)
    (path / "FedAvg/results-seed-0.json").unlink()
    with pytest.warns(match=MIXED):
        found = fl.open_sweep(path)
    assert [*map(bool, found.data.marks)] == [True, False] and MIXED in found.summary().caption
    with pytest.raises(fl.BadInput, match="fl.open_sweep"):
        sweep(setting("f1"), ONE, seeds=3)


def test_an_earlier_split_is_marked_beside_a_new_one(sweep):
    tasks = {"all": unstratified(setting()).task, "fewer": setting(x=X[:, :1]).task}
    assert [*sweep(setting(), {"task": tasks}).marks] == ["all"]


@pytest.mark.parametrize("tune", [None, {"local.lr": [0.1, 0.3]}])
def test_other_settings_are_refused_with_their_difference(sweep, refused, tune):
    path = sweep(setting(), ONE, tune=tune, tune_seeds=tune and 1).path
    before = files_in(path)
    other = partial(sweep, setting(attack=fl.SignFlip()), ONE, tune=tune, tune_seeds=tune and 1)
    refused(other, "attack = SignFlip()", f"fl.open_sweep({str(path)!r})")
    assert files_in(path) == before


def test_a_task_with_its_own_loss_is_compared_too(sweep, refused):
    def own_loss(validation):
        return fl.from_arrays(X, (X[:, 0] > 0).astype(int), loss=nn.CrossEntropyLoss(), validation=validation)

    first, again = (sweep(setting().changed(task=own_loss(0.2)), ONE) for _ in range(2))
    assert first.data.equals(again.data)
    refused(lambda: sweep(setting().changed(task=own_loss(0.3)), ONE), "task.validation = 0.2")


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
