"""A table beside images is read as any table, and each sample keeps its file."""

from functools import partial

import numpy as np
import pandas as pd
import pytest
from PIL import Image
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import same_data
from fedlab_widgets.parts.task.folder_arrays import image_paths

pytestmark = pytest.mark.filterwarnings("ignore")
N = 40
ROW = np.arange(N)
TABLE = pd.DataFrame({"scan": ROW, "ill": np.random.default_rng(0).integers(0, 2, N), "patient": ROW // 2})


def save(folder, rows, names=None):
    """Images whose grey value is their row in `TABLE`."""
    folder.mkdir(parents=True, exist_ok=True)
    for row, name in zip(rows, rows if names is None else names, strict=True):
        Image.new("L", (2, 2), int(row)).save(folder / f"{name}.png")
    return folder


def rows_in(x):
    return ((x[:, 0, 0, 0] + 1) * 127.5).round().long().tolist()


@pytest.fixture(scope="module")
def scans(tmp_path_factory):
    return save(tmp_path_factory.mktemp("scans"), ROW)


@pytest.mark.parametrize("sets", [{}, {"test": ROW % 4 == 0, "validation": ROW % 4 == 1}])
def test_each_sample_keeps_its_file(scans, sets):
    table = TABLE.assign(sex=[*"fmf", None, None] * 8).sample(frac=1, random_state=0)
    task = fl.from_folder(scans, table=table, label="ill", group="sex", **sets)
    data = task.load()
    for x, paths in zip((data.x, data.test_x), image_paths(task), strict=True):
        assert [*paths] == [str(scans / f"{row}.png") for row in rows_in(x)]


def test_copies_of_an_image_keep_their_own_files(tmp_path):
    for label in "ab":
        save(tmp_path / label, [ord(label)] * 6, range(6))
    assert sorted(np.concatenate(image_paths(fl.from_folder(tmp_path)))) == sorted(map(str, tmp_path.glob("*/*")))


def sets_of(task):
    """The rows of `TABLE` that are trained on, in a given validation set, and tested. Their labels are checked."""
    data = task.load()
    rows, tested = np.array(rows_in(data.x)), rows_in(data.test_x)
    assert [*data.y, *data.test_y] == [*TABLE.ill[[*rows, *tested]]]
    validated = np.zeros(len(rows), bool) if data.is_validation is None else data.is_validation.numpy()
    return [*rows[~validated]], [*rows[validated]], tested


SETS = [*ROW[:24]], [*ROW[24:30]], [*ROW[30:]]


def test_held_out_tables_may_be_files_of_any_form_or_frames(scans, tmp_path):
    (tmp_path / "a.csv").write_text("Scans of Zürich\n\n" + TABLE[:24].to_csv(sep=";", index=False), "cp1252")
    TABLE[30:][["ill", "scan"]].to_parquet(tmp_path / "b.parquet", index=False)
    tables = {"table": tmp_path / "a.csv", "validation": TABLE[24:30], "test": tmp_path / "b.parquet"}
    task = fl.from_folder(scans, label="ill", encoding="cp1252", **tables)
    assert sets_of(task) == SETS and "'scan'" in task.report.text()


@pytest.mark.parametrize("places", [("train", "val", "test"), ("photos", "more", "others")])
def test_each_held_out_folder_may_have_its_own_table_and_its_own_numbering(places, tmp_path):
    for place, rows in zip(places, SETS, strict=True):
        folder = save(tmp_path / place, rows, range(len(rows)))
        TABLE.iloc[rows].assign(scan=range(len(rows))).to_csv(folder / "labels.csv", index=False)
    train, validation, test = (tmp_path / place for place in places)
    assert sets_of(fl.from_folder(train, label="ill", validation=validation, test=test)) == SETS
    tables = {"validation": validation / "labels.csv", "test": test / "labels.csv", "table": train / "labels.csv"}
    assert sets_of(fl.from_folder(tmp_path, label="ill", **tables)) == SETS


def test_each_hospital_has_a_table_for_each_split(tmp_path):
    for site, rows in {"east": ROW[:20], "west": ROW[20:]}.items():
        save(tmp_path / site, rows, range(20))
        table = TABLE.iloc[rows].assign(scan=range(20))
        table[:15].to_csv(tmp_path / f"{site}_train.csv", index=False)
        table[15:].to_csv(tmp_path / f"{site}_test.csv", index=False)
    task = fl.from_folder(tmp_path, label="ill")
    data, (trained, _, tested) = task.load(), sets_of(task)
    assert task.clients == ("east", "west") and tested == [*ROW[ROW % 20 >= 15]]
    assert [*data.client, *data.test_client] == [row // 20 for row in (*trained, *tested)]


def test_a_competitions_unlabelled_test_table_and_its_submission_are_not_used(tmp_path, refused):
    save(tmp_path / "train_images", ROW[:30])
    save(tmp_path / "test_images", ROW[30:], range(10))
    TABLE[:30].to_csv(tmp_path / "train.csv", index=False)
    TABLE[:10][["scan"]].to_csv(tmp_path / "test.csv", index=False)
    TABLE[:10].assign(ill=0).to_csv(tmp_path / "sample_submission.csv", index=False)
    trained, _, tested = sets_of(fl.from_folder(tmp_path, label="ill"))
    assert sorted(trained + tested) == [*ROW[:30]] and len(tested) == 6
    refused(lambda: fl.from_folder(tmp_path, label="ill", test=tmp_path / "test.csv"), "test", "ill")


def test_an_image_in_two_sets_is_refused(scans, refused):
    refused(lambda: fl.from_folder(scans, table=TABLE, test=TABLE[38:], label="ill"), "38.png")


@pytest.mark.parametrize("number", ["Unnamed: 0", "no"])
@pytest.mark.parametrize("suffix", ["", ".png"])
def test_a_row_number_never_wins_against_a_column_that_names_files(scans, number, suffix, refused):
    table = TABLE[20:].assign(scan=[f"{row}{suffix}" for row in (*ROW[20:-1], 99)], **{number: range(20)})
    refused(lambda: fl.from_folder(scans, table=table, label="ill"), "'scan'", repr(number), "column=")
    assert sets_of(fl.from_folder(scans, table=table, label="ill", column="scan", test=0))[0] == [*ROW[20:-1]]


@pytest.mark.parametrize(("suffix", "index"), [(".png", ROW), (".0", ROW + 1)])
def test_an_index_that_fits_worse_is_no_rival(scans, suffix, index):
    table = TABLE[::-1].assign(scan=[f"{row}{suffix}" for row in ROW[::-1]], **{"Unnamed: 0": index})
    assert sets_of(fl.from_folder(scans, table=table, label="ill", test=0))[0] == [*ROW[::-1]]


@pytest.mark.parametrize("arguments", [{}, {"table": TABLE, "label": "ill"}])
def test_a_validation_folder_beside_a_test_folder_is_not_trained_on(arguments, tmp_path):
    for place, rows in zip(("train", "val", "test"), SETS, strict=True):
        for row in rows:
            save(tmp_path / place / str(TABLE.ill[row]), [row])
    task = fl.from_folder(tmp_path, **arguments)
    assert tuple(map(sorted, sets_of(task))) == SETS
    assert same_data(task, fl.from_folder(tmp_path, validation=0, **arguments).sha256)  # as 0.9 read it


@pytest.mark.parametrize("argument", ["test", "validation"])
def test_a_held_out_table_or_folder_with_a_training_patient_is_refused(argument, tmp_path, refused):
    train, held = save(tmp_path / "a", ROW[:31]), save(tmp_path / "b", ROW[31:])
    read = partial(fl.from_folder, label="ill", split_by_id="patient")
    refused(lambda: read(tmp_path, table=TABLE[:31], **{argument: TABLE[31:]}), "'patient'", "'15'")
    refused(lambda: read(train, table=TABLE, **{argument: held}), "'patient'", "'15'")


def test_a_column_marks_the_three_sets(scans):
    table = TABLE.assign(split=np.repeat(["train", "val", "test"], [*map(len, SETS)]))
    assert sets_of(fl.from_folder(scans, table=table, label="ill", split_by_id="patient")) == SETS


def test_class_folders_beside_a_table_take_a_loss_for_classes(tmp_path):
    for row in ROW:
        save(tmp_path / str(TABLE.ill[row]), [row])
    task = fl.from_folder(tmp_path, table=TABLE, split_by_id="patient", loss=nn.CrossEntropyLoss())
    assert (task.kind, task.labels) == ("classification", ("0", "1"))
