"""Index lists as a partition, and label-based partitions on other kinds of task."""

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.random import seeds
from fedlab_widgets.engine.build_world import world_of

X, Y, KEY = np.arange(40.0)[:, None], np.arange(40) % 2, seeds.keys(0, "partition", 0, 0)


def held(task, partition):
    experiment = fl.Experiment.from_json(fl.Experiment(task=task, partition=partition).to_json())
    shards = world_of(experiment, torch.device("cpu")).shards
    return [set(x.flatten().tolist()) for x in shards.x.split(shards.rows.tolist())]


@pytest.mark.slow
@pytest.mark.parametrize("lists", [
    [range(10), range(25, 35)], {1: set(range(25, 35)), 0: np.arange(10.0)},
    {"a": torch.arange(10), "b": [*range(25, 35)]}, np.array([range(10), range(25, 35)])])
def test_indices_refer_to_the_given_dataset(lists):
    for task in (fl.from_arrays(X, Y), fl.from_datasets((X, Y))):
        test = set(task.load().test_x.flatten().tolist())
        assert held(task, lists) == [set(range(10)) - test, set(range(25, 35)) - test]


def test_indices_count_the_dropped_rows_of_a_frame():
    with pytest.warns(match="left out"):
        data = fl.from_frame(pd.DataFrame({"a": X[:, 0], "y": [None, *Y[1:]]}), "y", test=0).load()
    assert data.y[fl.Indices(indices=[[1, 3, 39]]).assign(data, KEY) == 0].tolist() == [1, 1, 1]


@pytest.mark.parametrize("lists, message", [
    ([[0], []], "client 1 empty"), ([[0], [40]], "0 to 39"), ([[0], [-1]], "0 to 39"), ([[0, 1], [1]], "more than"),
    ([[0.5]], "integers"), ([0, 1], "integers"), ([[True, False]], "integers"), ([], "one list")])
@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
def test_bad_indices(lists, message):
    with pytest.raises(fl.BadInput, match=message):
        held(fl.from_arrays(X, Y, test=(X, Y)), lists or fl.Indices(indices=lists))


def test_label_skew_without_classes():
    low, high = sorted(held(fl.from_arrays(X, X[:, 0], kind="regression", test=0), fl.Shards(clients=2, shards=1)),
                       key=min)
    assert max(low) < min(high)
    assert all(held(fl.from_arrays(X, X % [2, 3, 5] == 0), fl.Dirichlet(clients=3)))
    with pytest.raises(fl.BadInput, match="one class label per sample"):
        held(fl.from_arrays(X, np.ones((40, 2, 2), int)), fl.Dirichlet())
