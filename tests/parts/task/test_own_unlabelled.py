"""The user's unlabelled samples reach semi-supervised methods, and change nothing else."""

import numpy as np
import pandas as pd
import pytest
import torch
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

ROWS = np.arange(120)
X = np.random.default_rng(0).normal(size=(120, 2)).astype("float32")
KNOWN, SITE = ROWS % 4 > 0, ROWS // 40
Y = np.where(KNOWN, X[:, 0] > 0, -1)
READERS = {
    "arrays": lambda at, **how: fl.from_arrays(X[at], Y[at], client=SITE[at], unlabelled=-1, **how),
    "blank cells": lambda at, **how: fl.from_frame(
        pd.DataFrame(X).assign(y=np.array(["no", "yes", None])[Y], site=SITE)[at], "y", client="site", **how),
    "tensors": lambda at, **how: fl.from_datasets(
        TensorDataset(torch.tensor(X[at]), torch.tensor(Y[at])), client=SITE[at], unlabelled=-1, **how),
    "strings": lambda at, **how: fl.from_datasets(
        [(torch.tensor(X[i]), "ab?"[Y[i]]) for i in ROWS[at]], client=SITE[at], unlabelled="?", **how)}
EVERY = ROWS >= 0


def received(task, **setting):
    """The unlabelled inputs that each client gets."""
    seen = {}

    def train(model, loader, client):
        seen[client.id] = torch.cat([*loader.unlabelled()])

    fl.run(fl.Experiment(task=task, local=train, rounds=1, **setting), progress=False, workers=1)
    return seen


@pytest.fixture(autouse=True)
def _in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("name", READERS)
def test_each_client_gets_its_own_and_the_others_are_split_as_without_them(name):
    task, without = READERS[name](EVERY), READERS[name](KNOWN)
    trained = X[task.load().index] if name == "blank cells" else None
    x = (X - trained.mean(0)) / trained.std(0) if name == "blank cells" else X
    seen = received(task)
    for site in range(3):
        assert np.allclose(np.sort(seen[site], 0), np.sort(x[~KNOWN & (site == SITE)], 0), atol=1e-5)
    one, other = (cpu_world(fl.Experiment(task=each, partition=fl.IID(clients=3))) for each in (task, without))
    rows = torch.arange(len(one.shards.y))
    assert one.shards.batch(rows)[0].equal(other.shards.batch(rows)[0]) and one.data.test_y.equal(other.data.test_y)
    assert one.shards.never_labelled.train.sum() == 30


@pytest.mark.slow
@pytest.mark.parametrize("name", ["arrays", "blank cells", "tensors"])
@pytest.mark.parametrize("by, values", [("split_by_id", ROWS // 4), ("split_by_time", ROWS % 40 // 4)])
def test_held_out_patients_and_times_stay_unseen(name, by, values):
    task = READERS[name](EVERY, **{by: values})
    shards, data = cpu_world(fl.Experiment(task=task)).shards, task.load()
    blocks = (data.index[shards.source[shards.owners()[1]]] // 4).unique()   # each begins with an unlabelled sample
    expected = data.unlabelled.x[torch.isin(data.unlabelled.index, 4 * blocks)]
    expected, found = (x if torch.is_tensor(x) else x.load()[0] for x in (expected, shards.never_labelled.x))
    assert len(found) == len(blocks) < 24 and sorted(found.tolist()) == sorted(expected.tolist())


@pytest.mark.slow
def test_they_join_hidden_labels_and_follow_index_lists_and_feature_skew():
    task = READERS["arrays"](EVERY, test=0, validation=0)
    assert len(received(task, partition=fl.HiddenLabels(labelled=0.5, allow_supervised=True))[0]) == 10 + 15
    assert received(task, partition=[[0, 1, 2], [4, 5, 6]])[1].tolist() == X[[4]].tolist()
    assert received(task, partition=fl.Noisy(sigma=100))[2].std() > 30


def test_another_spelling_in_an_unlabelled_row_is_reported():
    frame = pd.DataFrame({"city": ["BERN", *np.array(["Bern", "Chur", "Sion"])[SITE[1:]]], "y": Y})
    with pytest.warns(UserWarning, match="'Bern' and 'BERN'"):
        fl.from_frame(frame, "y", unlabelled=-1)
