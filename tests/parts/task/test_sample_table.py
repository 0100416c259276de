"""Every reader fills one table of samples, so an argument means the same for all of them."""

import warnings

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.data.model_io import call, main_output
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.parts.task.arrays import rows_of
from tests.tiny_language import WORDS, tiny_model

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
N = 120
RNG = np.random.default_rng(0)
PERSON = RNG.permutation(N) // 4
TABLE = pd.DataFrame(
    {
        "ill": RNG.integers(0, 2, N),
        "pale": RNG.integers(0, 2, N),
        "age": RNG.normal(50, 10, N),
        "sex": np.array([*"fm"])[PERSON % 2],
        "site": np.array(["east", "north", "west"])[PERSON % 3],
        "patient": [f"P{person}" for person in PERSON],
        "day": RNG.permutation(N),
    }
)
X = RNG.normal(size=(N, 3)).astype("float32")
TEXTS = [" ".join(RNG.choice(WORDS, 8)) for _ in range(N)]
COLUMNS = ("group", "client", "split_by_id", "split_by_time")


def columns_in(arguments):
    return {name: given for name, given in arguments.items() if name in COLUMNS and isinstance(given, str)}


def values(table, arguments):
    return arguments | {name: table[column].to_numpy() for name, column in columns_in(arguments).items()}


def features(table, target, arguments):
    """A frame with no other columns than those that are named."""
    named = [*np.atleast_1d(target), *columns_in(arguments).values()]
    return table[named].assign(**{f"x{i}": X[:, i] for i in range(3)})


def from_frame(table, target, _, group=None, **arguments):
    frame = features(table, target, arguments | {"group": group})
    return fl.from_frame(frame, target, sensitive=group, **arguments)


def from_file(table, target, folder, group=None, **arguments):
    features(table, target, arguments | {"group": group}).to_csv(folder / "t.csv", index=False)
    return fl.from_file(folder / "t.csv", target, sensitive=group, **arguments)


def from_arrays(table, target, _, **arguments):
    return fl.from_arrays(X, table[target].to_numpy(), **values(table, arguments))


def from_datasets(table, target, _, **arguments):
    y = torch.tensor(table[target].to_numpy())
    return fl.from_datasets(TensorDataset(torch.tensor(X), y), **values(table, arguments))


def from_folder(table, target, folder, **arguments):
    files = [f"/another/machine/part {i % 2}/IMG_{N - i}.png" for i in range(N)]
    return fl.from_folder(folder / "photos", table=table.assign(file=files), label=target, **arguments)


def from_texts(table, target, folder, **arguments):
    return fl.from_texts(table.assign(text=TEXTS), target, tokenizer=folder / "encoder", **arguments)


READERS = [from_frame, from_file, from_arrays, from_datasets, from_folder, from_texts]
WITH_CELLS = [from_frame, from_file, from_folder, from_texts]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("samples")
    tiny_model(folder / "encoder", "bert")
    for i in range(N):
        (place := folder / "photos" / f"part {i % 2}").mkdir(parents=True, exist_ok=True)
        Image.fromarray(RNG.integers(0, 255, (4, 4), dtype="uint8")).save(place / f"IMG_{N - i}.png")
    return folder


def experiment(task, folder, **settings):
    net = fl.Pretrained(folder / "encoder") if task.name == "texts" else fl.Logistic()
    return fl.Experiment(task=task, net=net, rounds=1, **settings)


def in_test_set(task):
    """The mask of the table's rows that are in the test set."""
    data = task.load()
    rows = data.test_x.indices if data.test_index is None else data.test_index
    return np.isin(np.arange(N), rows)


def warnings_of(make):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        return make(), [str(each.message) for each in caught]


@pytest.mark.parametrize("read", READERS)
@pytest.mark.parametrize(
    "arguments",
    [{}, {"test": 0.3}, {"split_by_id": "patient"}, {"split_by_time": "day"}]
    + [{"client": "site"}, {"client": "site", "split_by_time": "day"}],
    ids=lambda arguments: ",".join(arguments),
)
def test_all_readers_hold_out_the_same_rows(read, arguments, folder):
    is_test = in_test_set(read(TABLE, "ill", folder, group="sex", **arguments))
    assert np.array_equal(is_test, in_test_set(from_arrays(TABLE, "ill", folder, **arguments)))
    assert is_test.sum() == arguments.get("test", 0.2) * N
    if "split_by_id" in arguments:
        assert not {*PERSON[is_test]} & {*PERSON[~is_test]}
    if "split_by_time" in arguments:
        assert TABLE.day[is_test].min() > TABLE.day[~is_test].max()


@pytest.mark.parametrize("read", READERS)
def test_groups_and_clients_follow_their_rows(read, folder):
    task = read(TABLE, "ill", folder, group="sex", client="site")
    data, rows = task.load(), TABLE[~in_test_set(task)]
    assert data.y.tolist() == [*rows.ill]
    assert [task.groups[i] for i in data.group] == [*rows.sex]
    assert [task.clients[i] for i in data.client] == [*rows.site]


@pytest.mark.parametrize("read", READERS)
def test_masks_choose_rows_and_an_id_on_both_sides_is_refused(read, folder, refused):
    test, validation = np.arange(N) % 5 == 0, np.arange(N) % 5 == 1
    task = read(TABLE, "ill", folder, test=test, validation=validation)
    data = task.load()
    assert data.test_y.tolist() == [*TABLE.ill[test]]
    assert data.y[data.is_validation].tolist() == [*TABLE.ill[validation]]
    both = len({*PERSON[test]} & {*PERSON[~test]})
    for argument in ("test", "validation"):
        masks = {argument: test}
        refused(lambda masks=masks: read(TABLE, "ill", folder, split_by_id="patient", **masks), f"{both} IDs", argument)
    assert read(TABLE, "ill", folder, split_by_id="patient", test=PERSON < 6, validation=PERSON > 23).validation_samples


@pytest.mark.parametrize("read", [from_frame, from_file, from_arrays, from_folder, from_texts])
@pytest.mark.parametrize("test", [None, PERSON < 6])
def test_a_client_named_val_is_the_validation_set(read, test, folder):
    table = TABLE.assign(site=np.select([PERSON < 6, PERSON > 23], ["test", "val"], TABLE.site))
    task = read(table, "ill", folder, client="site", test=test)
    data = task.load()
    assert task.clients == ("east", "north", "west") and data.test_y.tolist() == [*TABLE.ill[PERSON < 6]]
    assert data.y[data.is_validation].tolist() == [*TABLE.ill[PERSON > 23]]
    assert read(table, "ill", folder, client="site", test=test, validation=0).clients[2] == "val"


@pytest.mark.parametrize("read", [from_folder, from_texts])
def test_a_column_marks_the_validation_set(read, folder):
    table = TABLE.assign(part=np.select([PERSON < 6, PERSON > 23], ["test", "dev"], "train"))
    data = read(table, "ill", folder).load()
    assert data.test_y.tolist() == [*TABLE.ill[PERSON < 6]]
    assert data.y[data.is_validation].tolist() == [*TABLE.ill[PERSON > 23]]


def test_separate_texts_that_share_ids_are_refused(folder, refused):
    def read(held_out):
        texts = TABLE.assign(text=TEXTS)
        return fl.from_texts(
            texts[PERSON > 5], "ill", tokenizer=folder / "encoder", split_by_id="patient", test=texts[held_out]
        )

    refused(lambda: read(PERSON <= 6), "'patient'", "'P6'")
    assert len(read(PERSON < 6).load().test_y) == 24


@pytest.mark.parametrize("read", READERS)
@pytest.mark.parametrize(
    ("target", "kind", "loss"),
    [
        ("ill", "classification", nn.CrossEntropyLoss(weight=torch.tensor([1.0, 5.0]))),
        ("age", "regression", nn.L1Loss()),
        (["ill", "pale"], "multilabel", nn.BCEWithLogitsLoss(pos_weight=torch.tensor([2.0, 3.0]))),
    ],
)
def test_the_recorded_loss_is_that_of_plain_pytorch(read, target, kind, loss, folder, tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path))
    e = experiment(read(TABLE, target, folder, loss=loss, scale_targets=False), folder, partition=fl.IID(clients=2))
    run = fl.run(e, tmp_path / "run", progress=False)
    y = torch.tensor(TABLE[target][in_test_set(e.task)].to_numpy())
    with torch.no_grad():
        outputs = run.model()(cpu_world(e).data.test_x)
    expected = loss(outputs, y) if kind == "classification" else loss(outputs.view_as(y), y.float())
    assert e.task.kind == kind and run.history.loss.iloc[-1] == pytest.approx(float(expected), rel=1e-4)


@pytest.mark.parametrize(("target", "loss"), [("age", nn.L1Loss()), (["ill", "pale"], nn.BCEWithLogitsLoss())])
def test_a_whole_text_model_records_the_loss_of_plain_pytorch(target, loss, folder):
    task = from_texts(TABLE, target, folder, loss=loss)
    net = fl.HuggingFace(path=str(folder / "encoder"))
    run = fl.run(fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=1), progress=False)
    x, y = task.load().test_x.load()
    with torch.no_grad():
        outputs = main_output(call(run.model().eval(), x))
    assert y.flatten().tolist() == pytest.approx(np.ravel(TABLE[target][in_test_set(task)]))
    assert run.history.loss.iloc[-1] == pytest.approx(float(loss(outputs.view_as(y), y)), rel=1e-4)


@pytest.mark.parametrize("read", READERS)
def test_epsilon_holds_per_person_with_simulated_clients(read, folder, tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path))
    task = read(TABLE, "ill", folder, group="sex", split_by_id="patient")
    e = experiment(task, folder, partition=fl.IID(clients=3), local=fl.SGD().private(epsilon=3, unit="person"))
    (guarantee,) = fl.privacy_guarantees(fl.run(e, tmp_path / "run", progress=False))
    assert guarantee.unit == "person" and guarantee.epsilon <= 3.01


@pytest.mark.parametrize(
    "partition",
    [
        fl.IID(clients=4),
        fl.Dirichlet(clients=4),
        fl.ByGroup(clients=4),
        fl.Quantity(clients=4, min_rows=2),
        fl.ByFeature(clients=4),
        fl.NoisyLabels(of=fl.IID(clients=4)),
    ],
    ids=lambda partition: partition.name,
)
def test_partitions_keep_persons_whole_but_stored_specs_keep_their_clients(partition, folder):
    task = from_arrays(TABLE, "ill", folder, group="sex", split_by_id="patient")
    stored = fl.Arrays(**{name: value for name, value in task if name != "whole_persons"})
    now, then = (cpu_world(experiment(each, folder, partition=partition)).shards for each in (task, stored))
    places = torch.stack([now.ids, now.owners()[0]]).unique(dim=1)
    assert places.shape[1] == len(now.ids.unique()) and then.persons.most_clients > 1


def test_more_clients_than_persons_are_refused(folder, refused):
    task = from_arrays(TABLE, "ill", folder, split_by_id="patient")
    refused(lambda: cpu_world(experiment(task, folder, partition=fl.IID(clients=25))), "partition.clients", "24")


@pytest.mark.parametrize("read", READERS)
@pytest.mark.parametrize("by_time", [True, "day"])
def test_classes_in_blocks_are_cut_one_by_one(read, by_time, folder):
    table = TABLE.assign(activity=np.arange(N) // 20 % 3, site=np.arange(N) // 60, day=np.arange(N))
    task = read(table, "activity", folder, client="site", split_by_time=by_time)
    assert np.array_equal(in_test_set(task), np.arange(N) % 20 >= 16)


@pytest.mark.parametrize("read", READERS)
def test_an_id_in_two_spellings(read, folder):
    def read_with(spelling):
        table = TABLE.assign(patient=TABLE.patient.mask((PERSON == 7) & (np.arange(N) % 2 == 0), spelling))
        return warnings_of(lambda: read(table, "ill", folder, split_by_id="patient", test=0))

    assert len(read_with("P7\u200b ")[0].load().ids.unique()) == N // 4
    task, said = read_with("p7")
    assert len(task.load().ids.unique()) == N // 4 + 1 and sum(text.count("'p7'") for text in said) == 1
    assert read not in WITH_CELLS or "'p7'" in task.report.text()  # which the lab shows


@pytest.mark.parametrize("read", READERS)
@pytest.mark.parametrize("column", ["ill", "sex", "site", "patient"])
def test_a_row_with_an_empty_cell_is_left_out_with_a_warning(read, column, folder):
    table = TABLE.assign(**{column: TABLE[column].mask(np.arange(N) == 5)})
    task, said = warnings_of(
        lambda: read(table, "ill", folder, group="sex", client="site", split_by_id="patient", test=0)
    )
    trains = column == "sex"
    assert task.load().y.tolist() == [*TABLE.ill.drop([] if trains else 5)] and said


def with_schema(table, target, folder, group, **arguments):
    schema = fl.Schema(outcome=target, labels=[0, 1], numbers=["x0", "x1", "x2"], sensitive=group, groups=["f", "m"])
    return fl.from_frame(features(table, target, arguments | {"group": group}), schema=schema, **arguments)


@pytest.mark.parametrize("read", [*READERS, with_schema])
def test_samples_without_a_group_train_and_are_not_tested(read, folder, tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path))
    table, is_test = TABLE.assign(sex=TABLE.sex.mask(np.arange(N) % 3 == 0)), PERSON % 5 == 0
    task = read(table, "ill", folder, group="sex", client="site", split_by_id="patient", test=is_test)
    data, tested = task.load(), table[is_test].dropna()
    assert data.group.tolist() == table.sex[~is_test].map({"f": 0, "m": 1}).fillna(-1).tolist()
    assert data.test_y.tolist() == [*tested.ill] and [task.groups[i] for i in data.test_group] == [*tested.sex]
    run = fl.run(experiment(task, folder), tmp_path / "run", progress=False)
    assert len(run.predict(on="test").targets) == len(tested)
    if read is from_folder:
        assert len(task.backbone_inputs(data).digests) == len(data.y) + len(tested)


@pytest.mark.parametrize("read", [from_datasets, from_folder, from_texts, with_schema])
def test_a_run_of_0_9_finds_its_samples_which_all_had_a_group(read, folder):
    table = TABLE.assign(sex=TABLE.sex.mask(np.arange(N) % 3 == 0))
    task = read(table, "ill", folder, group="sex", test=0)
    if read is from_datasets:
        assert task.value.request.as_earlier().restored(task).load().y.tolist() == [*table.dropna().ill]
    else:
        assert len(table.dropna()) in [len(rows["group"]) for rows in rows_of(task).earlier().values()]


def test_rows_without_an_image_and_images_without_a_row_are_left_out(folder, refused):
    table = TABLE.assign(image=[f"IMG_{N - i}" for i in range(N)])
    changed = pd.concat([table[1:].replace("IMG_7", "IMG_999"), table[-1:]])
    task = fl.from_folder(folder / "photos", table=changed, label="ill", test=0)
    assert task.load().y.tolist() == [*TABLE.ill.drop([0, N - 7])]
    assert {*task.report.left_out} == {f"part 0/IMG_{N}.png", "part 1/IMG_7.png"}
    contradicting = pd.concat([table, table[:1].assign(ill=2)])
    refused(lambda: fl.from_folder(folder / "photos", table=contradicting, label="ill"), f"IMG_{N}.png")
    refused(lambda: fl.from_folder(folder / "photos", table=TABLE, label="ill"), "no column")


def test_a_table_that_repeats_ids_asks_for_a_split_by_them(folder):
    for read in (from_folder, lambda table, target, _: fl.from_frame(table.drop(columns="day"), target)):
        _, said = warnings_of(lambda read=read: read(TABLE, "ill", folder))
        assert sum("split_by_id='patient'" in text for text in said) == 1


def test_pixels_of_8_bits_are_scaled_like_their_files(folder, tmp_path):
    e = experiment(from_folder(TABLE, "age", folder), folder, partition=fl.IID(clients=2))
    run, files = fl.run(e, tmp_path / "run", progress=False), sorted((folder / "photos").rglob("*.png"))[:5]
    pixels = np.stack([Image.open(file) for file in files])[:, None]
    assert run.predict(pixels) == pytest.approx(run.predict(files), rel=1e-5)


def test_folder_names_keep_their_spelling_because_stored_runs_have_it(tmp_path):
    names = ("Zu\u0308rich", "two  spaces")
    for i in range(12):
        (place := tmp_path / names[i % 2]).mkdir(exist_ok=True)
        Image.new("L", (2, 2), i).save(place / f"{i}.png")
    assert fl.from_folder(tmp_path, favourable="Zürich").labels == names


@pytest.mark.parametrize("gap", [float("nan"), None, ""], ids=repr)
@pytest.mark.parametrize("argument", ["group", "client", "split_by_id"])
@pytest.mark.parametrize("row", [0, 100])
def test_a_gap_in_a_list_or_a_field_is_no_name(gap, argument, row):
    names = [
        gap if i == row else name for i, name in enumerate(TABLE.site if argument != "split_by_id" else TABLE.patient)
    ]
    samples = [{"x": X[i], "y": TABLE.ill[i], "name": names[i]} for i in range(N)]
    tasks = [
        fl.from_arrays(X, TABLE.ill, test=0, **{argument: names}),
        fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(TABLE.ill)), test=0, **{argument: names}),
        fl.from_datasets(samples, test=0, **{argument: "name"}),
    ]
    for data in (task.load() for task in tasks):
        assert data.index.tolist() == [*TABLE.index.drop([] if argument == "group" else row)]
        assert (data.group[row] == -1) == (argument == "group")


def test_a_dataset_with_nan_inputs_is_warned_about():
    x = torch.tensor(X).index_fill(0, torch.tensor([7]), torch.nan)
    assert any("NaN" in text for text in warnings_of(lambda: fl.from_datasets((x, torch.tensor(TABLE.ill))))[1])
