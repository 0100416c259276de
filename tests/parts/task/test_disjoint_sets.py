"""However the data are read and split, each sample is in exactly one set, and in the one that was asked for."""

from itertools import combinations

import numpy as np
import pandas as pd
import pytest
import torch
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

ROW = np.arange(120)
X = ROW[:, None].astype("float32")
Y = ROW * 7 % 5 % 2
IS_TEST, IS_VALIDATION = ROW % 6 == 1, ROW % 6 == 4
PERSON = ROW % 30
SCHEMA = fl.Schema(outcome="y", labels=[0, 1], numbers={"dose": (0, 10)})
READERS = {
    "arrays": lambda **split: fl.from_arrays(X, Y, **split),
    "datasets": lambda **split: fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(Y)), **split),
    "frame": lambda **split: fl.from_frame(pd.DataFrame({"dose": ROW / 7, "y": Y}), "y", **split),
    "schema": lambda **split: fl.from_frame(pd.DataFrame({"dose": ROW / 7, "y": Y}), schema=SCHEMA, **split),
}


@pytest.fixture(params=READERS)
def sets(request):
    """sets(**split) -> the rows of the training, validation and test set, which are checked to be disjoint."""

    def rows_by_set(**split):
        task = READERS[request.param](**split)
        world = cpu_world(fl.Experiment(task=task, partition=fl.IID(clients=3), net=fl.Logistic()))
        shards, values = world.shards, world.shards.x[:, 0].tolist()
        train, validation = [], []
        for first, trained, count in zip(shards.offsets, shards.train, shards.rows, strict=True):
            train += values[first : first + trained]
            validation += values[first + trained : first + count]
        test = world.data.test_x[:, 0].tolist()
        ranked = sorted(train + validation + test)  # the feature may be scaled, which keeps its order
        assert len(ranked) == len(set(ranked)) == len(ROW)
        return [{*map(ranked.index, each)} for each in (train, validation, test)]

    return rows_by_set


def test_by_default_a_fifth_is_held_out_twice(sets):
    train, validation, test = sets()
    assert len(test) == pytest.approx(24, abs=10)
    assert len(validation) == pytest.approx(19, abs=10)


def test_masks_give_the_sets(sets):
    train, validation, test = sets(test=IS_TEST, validation=IS_VALIDATION)
    assert test == {*ROW[IS_TEST]}
    assert validation == {*ROW[IS_VALIDATION]}


def test_a_validation_mask_beside_a_drawn_test_set(sets):
    assert sets(validation=IS_VALIDATION)[1] == {*ROW[IS_VALIDATION]}


def test_no_person_is_in_two_sets(sets):
    persons = [{*PERSON[[*rows]]} for rows in sets(split_by_id=PERSON)]
    assert all(persons)
    assert not any(first & second for first, second in combinations(persons, 2))


def test_the_latest_samples_are_the_test_set(sets):
    assert sets(split_by_time=-ROW)[2] == {*range(24)}
