"""A person is on one side of the split, and is never a feature."""

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import same_samples
from fedlab_widgets.widgets.data.own_data import YourFile

pytestmark = pytest.mark.filterwarnings("ignore")
RNG = np.random.default_rng(0)
PERSON = np.repeat(np.arange(30), 4)
VISITS = pd.DataFrame({"patient_id": PERSON, "pulse": RNG.normal(70, 8, 120), "ill": PERSON % 2})
SCHEMA = fl.Schema(outcome="ill", labels=[0, 1], numbers={"pulse": (70, 10)})


def keeps_persons_whole(task):
    data = task.load()
    return task.whole_persons and not {*PERSON[data.index]} & {*PERSON[data.test_index]}


@pytest.mark.parametrize(
    "columns, how",
    [
        ({}, {}),
        ({}, {"test": 0.3, "exclude": ["patient_id"]}),
        ({}, {"schema": SCHEMA}),
        ({"id": range(120), "doctor_id": np.arange(120) % 12, "mrn": PERSON + 500}, {}),
        ({"patient_id": 0, "name": [f"Anna Roth{i}" for i in PERSON]}, {}),
        ({"site": PERSON % 3}, {"client": "site"}),
    ],
)
def test_a_repeated_id_decides_the_split_and_the_unit_of_privacy(columns, how):
    task = fl.from_frame(VISITS.assign(**columns), "ill", **how)
    private = fl.Experiment(task=task, local=fl.SGD().private(epsilon=3))
    assert keeps_persons_whole(task) and task.preparation().names == ["pulse"] and private.local.protects_persons


@pytest.mark.parametrize(
    "columns, how",
    [
        ({}, {"split_by_id": False}),
        ({}, {"test": np.arange(120) % 4 == 0}),
        ({"day": np.arange(120) % 4}, {"split_by_time": "day"}),
        ({}, {"client": "patient_id"}),
        ({"phone_model": PERSON}, {"client": "phone_model"}),
        ({"patient_id": PERSON % 9}, {}),
        ({"patient_id": range(120), "surname": [f"Roth{i}" for i in PERSON]}, {}),
    ],
)
def test_it_does_not_if_something_else_decides_or_there_is_no_such_id(columns, how):
    task = fl.from_frame(VISITS.assign(**columns), "ill", **how)
    assert not task.whole_persons and task.preparation().names == ["pulse"]


def test_several_ids_are_asked_about():
    ratings = VISITS.assign(user_id=np.arange(120) % 11)
    with pytest.raises(fl.BadInput, match="'patient_id' and 'user_id'.*split_by_id="):
        fl.from_frame(ratings, "ill")
    assert keeps_persons_whole(fl.from_frame(ratings, "ill", split_by_id="patient_id"))


@pytest.mark.parametrize("how", [{}, {"split_by_id": False}, {"client": "patient_id"}])
def test_texts_of_one_or_two_persons_are_no_features(how):
    visits = VISITS.assign(first=[f"ka{i}" for i in PERSON], home=[f"h{i // 2}" for i in PERSON])
    visits["town"] = [f"t{i // 3}" for i in PERSON]
    assert fl.from_frame(visits, "ill", **how).preparation().names == ["pulse", "town"]
    assert "first" in fl.from_frame(visits, "ill", include=["first"], **how).preparation().names
    assert "first" in fl.from_frame(visits[: 19 * 4], "ill", **how).preparation().names


def test_the_form_splits_by_person_unless_told_otherwise_and_ticks_their_names():
    tasks = []
    form = YourFile(lambda task, _: tasks.append(task))
    form.chooser.show(VISITS.assign(first=[f"ka{i}" for i in PERSON]), "visits.csv")
    form.outcome.value = "ill"
    form.use()
    form.split.label = "Random"
    form.use()
    assert form.leave_out["first"].value and [task.whole_persons for task in tasks] == [True, False]


@pytest.mark.parametrize("argument", ["test", "validation"])
def test_a_held_out_dataset_must_not_share_ids(argument):
    def check(is_held):
        scans = [{"x": torch.ones(2) * i, "y": i % 2, "patient": f"p{person}"} for i, person in enumerate(PERSON)]
        train, held = ([scan for scan, its in zip(scans, is_held, strict=True) if its == side] for side in (0, 1))
        task = fl.from_datasets(train, inputs="x", target="y", split_by_id="patient", **{argument: held})
        fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=1).forecast()

    check(PERSON >= 24)
    with pytest.raises(fl.BadInput, match=f"30 IDs .* {argument}"):
        check(np.arange(120) % 4 == 0)


@pytest.mark.parametrize("how", [{"outcome": "ill"}, {"schema": SCHEMA}])
def test_a_spec_of_0_10_finds_the_samples_that_were_split_at_random(how):
    assert same_samples(fl.from_frame(VISITS, **how), fl.from_frame(VISITS, **how, split_by_id=False))
