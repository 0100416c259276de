"""Every reader decides alike between classes and numbers, and numbers with a unit do not become categories."""

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import STORED_SCHEMAS, rows_of, same_data, same_samples
from fedlab_widgets.readers.tables import table_schema
from fedlab_widgets.widgets.data.guess_columns import task_kind

pytestmark = pytest.mark.filterwarnings("ignore")

ROWS = 130
X = np.random.default_rng(0).normal(size=(ROWS, 2)).astype(np.float32)
AGES, LENGTHS = np.resize(np.arange(18, 58), ROWS), np.resize(np.arange(43, 78) / 10, ROWS)
READERS = {
    "arrays": lambda y, **how: fl.from_arrays(X, y, **how),
    "frame": lambda y, **how: fl.from_frame(pd.DataFrame({"x": X[:, 0], "y": y}), "y", **how),
    "dataset": lambda y, **how: fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(y)), **how),
}


@pytest.mark.parametrize(
    "values, kind",
    [
        ([3, 4, 5, 6, 7, 8], "classification"),
        ([3.0, 5.0, 9.0], "classification"),
        (range(62), "classification"),
        (range(1, 27), "classification"),
        (range(0, 26, 2), "classification"),
        (range(0, 28, 2), "regression"),
        (AGES, "regression"),
        (LENGTHS, "regression"),
        ([0.5, 1.0, 1.5], "regression"),
    ],
)
def test_all_readers_decide_alike(values, kind):
    y = np.resize(values, ROWS)
    for read in READERS.values():
        task = read(y)
        assert task.kind == kind
        assert ('kind="regression"' in str(task.report)) is (kind == "classification")
    assert task_kind(pd.DataFrame({"y": y}), "y") == kind


@pytest.mark.parametrize("read", READERS.values(), ids=READERS)
def test_arguments_decide_first(read):
    for how in ({"kind": "classification"}, {"loss": nn.CrossEntropyLoss()}):
        assert read(AGES, **how).kind == "classification"
    for how in ({"kind": "regression"}, {"loss": nn.L1Loss()}, {"metrics": ["mae"]}):
        assert read(AGES % 3, **how).kind == "regression"
    assert read(np.resize(np.arange(-1, 20), ROWS), unlabelled=-1).kind == "classification"
    with pytest.raises(fl.BadInput, match="130 distinct values"):
        read(np.arange(ROWS))


def test_a_model_with_one_output_is_told_of_regression():
    experiment = fl.Experiment(task=fl.from_arrays(X, AGES % 5), net=nn.Linear(2, 1), rounds=1)
    with pytest.raises(fl.BadInput, match='kind="regression"'):
        fl.run(experiment, progress=False)


def test_runs_that_took_numbers_for_classes_find_their_samples():
    stored = READERS["arrays"](LENGTHS, kind="classification")
    assert len(stored.labels) == 35 and same_data(READERS["arrays"](LENGTHS), stored.sha256)
    for y, kind in ((AGES, "classification"), (AGES % 5 * 1.0, "regression")):
        stored = READERS["dataset"](y, kind=kind)
        assert stored.restored(READERS["dataset"](y)).kind == kind


def table(cells, target=None):
    return pd.DataFrame({"size": np.resize(cells, ROWS), "y": AGES % 2 if target is None else target})


@pytest.mark.parametrize(
    "form, values",
    [
        ("{} mm", LENGTHS),
        ("{} kg", AGES),
        ("{}g", AGES),
        ("${:,}", AGES * 100),
        ("{}%", AGES),
        ("{} °C", -LENGTHS),
        ("{} l/100km", LENGTHS),
        ("{} sq ft", AGES),
    ],
)
def test_one_unit_gives_the_clean_result(form, values, tmp_path):
    clean, written = table(values, values), table(cells := [*map(form.format, values.tolist())], cells)
    written.to_csv(tmp_path / "a.csv", index=False)
    due = fl.from_frame(clean, "y")
    for task in (fl.from_frame(written, "y"), fl.from_file(tmp_path / "a.csv", "y", name=due.title)):
        assert task.sha256 == due.sha256
        for new in (written[:1], clean[:1]):
            assert table_schema.features(new, task.table_schema()) == pytest.approx(rows_of(due)["x"][:1])
        with pytest.raises(fl.BadInput, match="'size' contains '3.1 €/cm'"):
            table_schema.features(table([*cells[1:], "3.1 €/cm"]), task.table_schema())


def test_runs_that_took_measurements_for_categories_find_their_samples(monkeypatch):
    frame = table([f"{value} mm" for value in LENGTHS], LENGTHS)
    stored = fl.from_frame(frame.astype({"size": "category"}), "y", kind="classification")
    monkeypatch.setitem(STORED_SCHEMAS, stored.sha256, stored.table_schema)
    task = fl.from_frame(frame, "y")
    assert (task.kind, task.shape[1]) == ("regression", 1) and same_samples(task, stored)


@pytest.mark.parametrize("first, second", [("{} mm", "{} cm"), ("${}", "€{}"), ("{}", "{} mm")])
def test_mixed_units_are_refused(first, second):
    cells = [*map(first.format, LENGTHS[:20]), *map(second.format, LENGTHS[20:30])]
    with pytest.raises(fl.BadInput, match="'size' contains numbers with units"):
        fl.from_frame(table(cells), "y")
    with pytest.raises(fl.BadInput, match="'y' contains numbers with units"):
        fl.from_frame(table(AGES, np.resize(cells, ROWS)), "y")
    assert fl.from_frame(table(cells).assign(x=AGES), "y", exclude="size").shape == (ROWS, 1)


def test_clients_with_different_units_are_refused():
    with pytest.raises(fl.BadInput, match="'size' contains numbers with units"):
        fl.from_frame({unit: table([f"{value} {unit}" for value in LENGTHS]) for unit in ("mm", "cm")}, "y")


@pytest.mark.parametrize(
    "cells",
    [
        ["1st", "2nd", "3rd"],
        [f"{grade}th" for grade in range(4, 21)],
        ["2 doors", "3 doors", "4 doors"],
        [f"{age}-{age + 9}" for age in range(10, 90, 10)],
        [f"{year}A" for year in range(1, 9)],
        [f"{row}{seat}" for row in range(1, 11) for seat in "AB"],
        ["< 1 year", "1 year", *(f"{years} years" for years in range(2, 10)), "10+ years"],
        ["1 week", "2 weeks", "1 month", "3 months", "6 months", "1 year"],
        ["placebo", "0.5 mg", "1 mg"],
    ],
)
def test_categories_stay_categories(cells):
    assert fl.from_frame(table(cells), "y").shape == (ROWS, len(cells))
    assert {*fl.from_frame(table(AGES, np.resize(cells, ROWS)), "y").labels} == {*cells}
