"""Nothing is fitted on a table's test rows, or on a validation set that the user has given or marked."""

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task import array_store
from fedlab_widgets.parts.task.arrays import schema_of
from fedlab_widgets.readers.tables import table_schema

pytestmark = pytest.mark.filterwarnings("ignore")
ROW = np.arange(120)
RNG = np.random.default_rng(0)
TABLE = pd.DataFrame({"dose": RNG.normal(size=120), "ward": RNG.choice([*"abc"], 120), "y": RNG.integers(2, size=120)})
PART = np.select([ROW % 6 == 1, ROW % 6 == 4], ["test", "val"], "train")
SCHEMA = fl.Schema(outcome="y", labels=[0, 1], numbers=["dose"], categories={"ward": [*"abcz"]})
SPLITS = {
    "random": lambda table: fl.from_frame(table, "y"),
    "regression": lambda table: fl.from_frame(table.assign(y=table.dose.fillna(3) * 7), "y"),
    "dropped rows": lambda table: fl.from_frame(table.assign(site=[None, *"uv"] * 40), "y", client="site"),
    "masks": lambda table: fl.from_frame(table, "y", test=PART == "test", validation=PART == "val"),
    "column": lambda table: fl.from_frame(table.assign(part=PART), "y"),
    "column and mask": lambda table: fl.from_frame(table.assign(part=PART), "y", test=PART == "test"),
    "IDs": lambda table: fl.from_frame(table.assign(site=ROW % 4), "y", client="site", split_by_id=ROW // 3),
    "times": lambda table: fl.from_frame(table.assign(site=ROW % 4), "y", client="site", split_by_time=True),
    "copies": lambda table: fl.from_frame(table, "y", split_by_id=True),
    "joined": lambda table: fl.from_frame(
        [table[["dose", "y"]].assign(key=ROW), table[["ward"]].assign(key=ROW)], "y", join="key"
    ),
    "schema": lambda table: fl.from_frame(table, schema=SCHEMA, split_by_id=ROW, validation=PART == "val"),
}


def with_other_held_out_rows(task):
    """The table with far numbers, a gap and a new category in all rows that do not train."""
    data = task.load()
    is_held_out = ~np.isin(ROW, data.index[data.training_rows])
    changed = TABLE.assign(dose=TABLE.dose + 100 * is_held_out, ward=TABLE.ward.mask(is_held_out, "z"))
    changed.loc[is_held_out.argmax(), "dose"] = np.nan
    return changed


@pytest.mark.parametrize("read", SPLITS.values(), ids=SPLITS)
def test_the_held_out_rows_change_neither_the_schema_nor_the_training_samples(read):
    task = read(TABLE)
    other = read(changed := with_other_held_out_rows(task))
    one, two = task.load(), other.load()
    assert schema_of(task) == schema_of(other)
    assert torch.equal(one.x[one.training_rows], two.x[two.training_rows])
    assert torch.equal(one.y[one.training_rows], two.y[two.training_rows])
    as_in_predict = table_schema.features(changed.iloc[two.test_index], schema_of(other))
    assert np.array_equal(two.test_x, as_in_predict) and not torch.equal(one.test_x, two.test_x)


@pytest.mark.slow
def test_nor_do_they_change_the_weights(tmp_path):
    task = SPLITS["column"](TABLE)
    other = SPLITS["column"](with_other_held_out_rows(task))
    assert (len(task.load().test_y), task.validation_samples) == (20, 20)
    weights = []
    for name, each in {"one": task, "other": other}.items():
        run = fl.run(fl.Experiment(task=each, partition=fl.IID(clients=2), rounds=2), tmp_path / name, progress=False)
        weights.append(torch.nn.utils.parameters_to_vector(run.model().parameters()))
    assert torch.equal(*weights)


@pytest.mark.parametrize("how", [{"outcome": "y"}, {"schema": SCHEMA}], ids=["learnt", "declared"])
@pytest.mark.parametrize("argument", ["test", "validation"])
def test_a_separate_table_that_shares_ids_is_refused(argument, how, refused, tmp_path):
    visits = TABLE.assign(patient=ROW // 3)

    def read(held_out):
        held_out.to_csv(tmp_path / "later.csv", index=False)
        return fl.from_frame(visits[:90], split_by_id="patient", **how, **{argument: tmp_path / "later.csv"})

    refused(lambda: read(visits[89:]), argument, "'patient'", "'29'", "split_by_id=False")
    refused(lambda: read(visits[89:].astype({"patient": float})), "'29")
    assert read(visits[90:]).sha256 == read(visits[89:].drop(columns="patient")[1:]).sha256


def test_a_run_of_version_0_9_whose_sets_shared_ids_finds_its_samples_although_the_call_is_refused(refused):
    stored = "43915f7059015ba0abb77164ddbe74550be7de96073db45eebb5697eb71755d6"
    x = np.stack([ROW, ROW % 7], 1).astype("float32")
    refused(lambda: fl.from_arrays(x, ROW % 2, test=ROW % 6 == 1, split_by_id=ROW // 3), "split_by_id=False")
    assert array_store.is_known(stored, "arrays")


def test_a_combined_group_is_found_by_its_columns_although_its_values_have_commas():
    table = TABLE.assign(city=np.array(["a, b", "a"])[ROW % 2], zone=np.array(["c", "b, c", "007"])[ROW % 3])
    task = fl.from_frame(table, "y", sensitive=["city", "zone"], test=0)
    groups = [task.groups[code] for code in task.load().group]
    assert table_schema.role(table[:1], schema_of(task), "sensitive", task.groups) == groups[:1]
    assert table_schema.role(table[2:3].assign(zone=7), schema_of(task), "sensitive", task.groups) == groups[2:3]
