"""In every form that `test=` and `validation=` take, a sample keeps its client and its group."""

from importlib.util import find_spec
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.parts.task.arrays import TEST_CLIENT, rows_of

from ...tiny_language import tiny_model

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
ARGUMENTS = ["test", "validation"]
SIZES = [4, 0, 7]  # of the held-out sets of east, north and west


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def table(rows, seed):
    x = np.random.default_rng(seed).normal(size=(rows, 2))
    return pd.DataFrame(x, columns=["a", "b"]).assign(y=np.arange(rows) % 2)


TRAIN = {"east": table(20, 0), "north": table(20, 1), "west": table(20, 2)}
HELD = {"west": table(7, 3), "east": table(4, 4)}
MASK = np.arange(71) >= 60


def stacked(*sets):
    return pd.concat([frame.assign(site=name) for tables in sets for name, frame in tables.items()], ignore_index=True)


def each(form, tables):
    return {name: form(frame) for name, frame in tables.items()}


def pair(frame):
    return frame[["a", "b"]].to_numpy(np.float32), frame.y.to_numpy()


def dataset(frame):
    return TensorDataset(*map(torch.tensor, pair(frame)))


def records(tables):
    return [{"x": torch.tensor([row.a, row.b]), "y": row.y, "site": row.site} for row in stacked(tables).itertuples()]


def files(pattern, tables):
    paths = [Path(pattern.format(name)) for name in tables]
    for path, frame in zip(paths, tables.values(), strict=True):
        path.parent.mkdir(parents=True, exist_ok=True)
        frame.to_csv(path, index=False)
    return paths


def images(pattern, tables):
    for row in stacked(tables).itertuples():
        path = Path(pattern.format(row.site), str(row.y), f"{row.Index}.png")
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.new("L", (2, 2), int(128 + 30 * row.a)).save(path)
    return {name: pattern.format(name) for name in tables}


def from_arrays(frame, **how):
    return fl.from_arrays(*pair(frame), client=frame.site, **how)


def sizes(task, argument, **setting):
    world = cpu_world(fl.Experiment(task=task, net=fl.Logistic(), **setting))
    if argument == "validation":
        return (world.shards.rows - world.shards.train).tolist()
    owner = world.data.test_client
    return None if owner is None else owner[owner >= 0].bincount(minlength=world.clients).tolist()


FORMS = {
    "frames": lambda held: fl.from_frame(TRAIN, "y", **held(HELD)),
    "column": lambda held: fl.from_frame(stacked(TRAIN), "y", client="site", **held(stacked(HELD))),
    "column and keys": lambda held: fl.from_frame(stacked(TRAIN), "y", client="site", **held(HELD)),
    "mask": lambda held: fl.from_frame(stacked(TRAIN, HELD), "y", client="site", **held(MASK)),
    "files": lambda held: fl.from_file(files("{}_train.csv", TRAIN), "y", **held(files("{}_val.csv", HELD))),
    "folder": lambda held: fl.from_file(files("a/{}.csv", TRAIN), "y", **held(files("b/{}.csv", HELD)[0].parent)),
    "inside": lambda held: files("a/{}/train.csv", TRAIN) and fl.from_file("a", "y", **held(files("a/{}/x.csv", HELD))),
    "arrays": lambda held: from_arrays(stacked(TRAIN), **held((*pair(stacked(HELD)), stacked(HELD).site))),
    "arrays by client": lambda held: from_arrays(stacked(TRAIN), **held(each(pair, HELD))),
    "array mask": lambda held: from_arrays(stacked(TRAIN, HELD), **held(MASK)),
    "datasets": lambda held: fl.from_datasets(each(dataset, TRAIN), **held(each(dataset, HELD))),
    "loaders": lambda held: fl.from_datasets(each(dataset, TRAIN), **held(each(DataLoader, each(dataset, HELD)))),
    "field": lambda held: fl.from_datasets(records(TRAIN), client="site", **held(records(HELD))),
    "images": lambda held: images("a/{}", TRAIN) and images("b/{}", HELD) and fl.from_folder("a", **held("b")),
    "images by client": lambda held: images("a/{}", TRAIN) and fl.from_folder("a", **held(images("a/{}/val", HELD))),
}


@pytest.mark.slow
@pytest.mark.parametrize("argument", ARGUMENTS)
@pytest.mark.parametrize("form", FORMS)
def test_given_samples_keep_their_client(form, argument):
    task = FORMS[form](lambda given: {"name": form, "test": 0, "validation": 0, argument: given})
    assert sizes(task, argument) == SIZES
    assert cpu_world(fl.Experiment(task=task, net=fl.Logistic())).shards.train.tolist() == [20, 20, 20]


@pytest.mark.slow
def test_splits_that_are_found_by_name_keep_their_client():
    keyed = {f"{name}_train": frame for name, frame in TRAIN.items()}
    keyed |= {f"{name}_test": frame for name, frame in HELD.items()}
    files("tables/{}.csv", keyed)
    images("images/{}/train", TRAIN)
    images("images/{}/test", HELD)
    marked = stacked(TRAIN, HELD).assign(split=np.where(MASK, "test", "train"))
    for task in (
        fl.from_frame(keyed, "y"),
        fl.from_file("tables", "y"),
        fl.from_datasets(each(dataset, keyed)),
        fl.from_folder("images"),
        fl.from_frame(marked, "y", client="site"),
    ):
        assert sizes(task, "test") == SIZES


@pytest.mark.slow
@pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")
def test_texts_keep_their_client(tmp_path):
    def texts(frame):
        return pd.DataFrame({"text": [f"the cat {value}" for value in frame.a], "y": frame.y})

    def counts(given, argument, **how):
        task = fl.from_texts(given, "y", tokenizer=tokenizer, **how)
        data = task.load()
        del rows_of(task)[TEST_CLIENT]  # or the next form, which has the same fingerprint, could inherit it
        return (data.test_client if argument == "test" else data.client[data.is_validation]).bincount().tolist()

    tokenizer = tiny_model(tmp_path, layers=1)
    train, held = each(texts, TRAIN), each(texts, HELD)
    for argument in ARGUMENTS:
        assert counts(train, argument, **{argument: held}) == SIZES
        assert counts(stacked(train), argument, client="site", **{argument: stacked(held)}) == SIZES
        assert counts(stacked(train, held), argument, client="site", **{argument: MASK}) == SIZES
        assert counts(files("a/{}/train.csv", train), argument, **{argument: files("a/{}/test.csv", held)}) == SIZES
    assert counts("a", "test") == counts({"train": train, "test": held}, "test") == SIZES


@pytest.mark.slow
def test_lists_are_matched_by_position_only_to_numbered_clients():
    held = [table(rows, rows) for rows in (5, 6, 7)]
    assert sizes(fl.from_frame([*TRAIN.values()], "y", test=held), "test") == [5, 6, 7]
    assert sizes(fl.from_frame([*TRAIN.values()], "y", test=held[1:]), "test") is None
    assert sizes(fl.from_frame(TRAIN, "y", test=held), "test") is None


@pytest.mark.slow
@pytest.mark.parametrize("argument", ARGUMENTS)
def test_a_misspelt_client_is_named_and_can_be_corrected(argument):
    with pytest.warns(UserWarning, match="wset"):
        task = fl.from_frame(TRAIN, "y", **{argument: {"wset": HELD["west"], "east": HELD["east"]}})
    assert sizes(task, argument) == [4, 0, 0]
    assert sizes(fl.from_frame(TRAIN, "y", **{argument: HELD}), argument) == SIZES


def test_the_fingerprint_ignores_the_clients_of_test_samples():
    assert fl.from_frame(TRAIN, "y", test=HELD) == fl.from_frame(TRAIN, "y", test=pd.concat(HELD.values()))


@pytest.mark.slow
def test_other_partitions():
    frame = stacked(TRAIN, HELD)
    listed = [np.flatnonzero(frame.site == name) for name in TRAIN]
    for argument in ARGUMENTS:
        assert sizes(fl.from_frame(frame, "y", **{argument: MASK}), argument, partition=listed) == SIZES
    tested = fl.from_frame(TRAIN, "y", test=HELD)
    assert sizes(tested, "test", partition=fl.NoisyLabels(of=fl.Natural())) == SIZES
    assert sizes(tested, "test", partition=fl.IID(clients=3)) is None
    assert sizes(tested, "test", partition=fl.PermutedLabels(of=fl.Natural())) is None


@pytest.mark.parametrize("partition", [fl.Natural(), fl.IID(clients=3), fl.IID(clients=60), [range(30), range(30, 60)]])
def test_validation_samples_without_clients_are_all_used_and_never_trained_on(partition):
    x, y = pair(table(30, 9))
    task = from_arrays(stacked(TRAIN), test=0, validation=(x + 50, y))
    shards = cpu_world(fl.Experiment(task=task, partition=partition)).shards
    assert len(shards.y) == 90 and shards.train.min() > 0
    assert shards.owners()[1].equal(shards.x[:, 0] < 25)


def test_validation_rows_keep_their_group_and_change_no_preprocessing():
    frame = table(71, 0).assign(sex=["f", "m"] * 35 + ["other"])
    frame.loc[MASK, ["a", "b"]] += 100
    how = {"outcome": "a", "kind": "regression", "sensitive": "sex"}
    alone = fl.from_frame(frame[~MASK], **how).load()
    for given, validation in ((frame, MASK), (frame[~MASK], frame[MASK])):
        data = fl.from_frame(given, validation=validation, **how).load()
        held = data.is_validation
        assert data.x[~held].equal(alone.x) and data.y[~held].equal(alone.y) and data.test_x.equal(alone.test_x)
        assert [data.groups[i] for i in data.group[held]] == frame.sex[MASK].tolist()
        assert np.allclose(data.y[held] * data.target_std[0] + data.target_mean[0], frame.a[MASK])


def test_a_validation_dataset_keeps_its_transform_and_groups():
    class Augmented(TensorDataset):
        def __getitem__(self, index):
            x, y = super().__getitem__(index)
            return x + torch.randn(2), y

    train, held = Augmented(*dataset(TRAIN["east"]).tensors), dataset(HELD["east"])
    task = fl.from_datasets(train, validation=held, group=["f", "m"] * 10, validation_group=list("mmmf"))
    x, _ = fl.Experiment(task=task, partition=fl.IID(clients=1)).client_data(0, "validation")
    assert sorted(x.tolist()) == sorted(held.tensors[0].tolist())
    assert task.load().group[-4:].tolist() == [1, 1, 1, 0]


def test_data_named_val_do_not_also_become_the_test_set():
    train, held = TRAIN["east"], HELD["west"]
    named = {"train": train, "val": held}
    datasets, marked = each(dataset, named), stacked(named)
    for task in (
        fl.from_frame(named, "y", validation=held),
        fl.from_file("a", "y", validation=files("a/{}.csv", named)[1]),
        fl.from_datasets(datasets, validation=datasets["val"]),
        fl.from_frame(marked, "y", validation=marked.site == "val"),
    ):
        data = task.load()
        assert (len(data.training_rows), task.validation_samples, len(data.test_y), data.client) == (16, 7, 4, None)


def test_interactions():
    clicks = pd.DataFrame([(user, user + day, day) for user in range(3) for day in range(6)], columns=[*"uit"])
    before, fifth, last = clicks[clicks.t < 4], clicks[clicks.t == 4], clicks[clicks.t == 5]
    for task in (
        fl.from_interactions(clicks, "u", "i", time="t", test=1, validation=1),
        fl.from_interactions(before, "u", "i", test=last, validation=fifth),
        fl.from_interactions(clicks[clicks.t != 4], "u", "i", time="t", test=1, validation=fifth),
    ):
        data = task.load()
        assert (data.y[data.is_validation].tolist(), data.test_y.tolist()) == ([4, 5, 6], [5, 6, 7])


def test_exported_code_reads_the_validation_files():
    files("data/a/{}.csv", TRAIN)
    files("data/b/{}.csv", HELD)
    experiment = fl.Experiment(task=fl.from_file("data/a", "y", validation=Path("data/b")))
    exec(code := experiment.to_python(), found := {})
    assert "data/b" in code and found["experiment"] == experiment


def test_bad_validation_data():
    frame = stacked(TRAIN, HELD)
    for how in (
        {"validation": MASK, "test": MASK},
        {"validation": MASK[1:]},
        {"validation": MASK & False},
        {"validation": frame.drop(columns="a")},
        {"validation": frame.assign(y="maybe")},
    ):
        with pytest.raises(fl.BadInput, match="validation"):
            fl.from_frame(frame, "y", **how)
    with pytest.raises(fl.BadInput, match="evaluate.validation"):
        sizes(fl.from_frame(TRAIN, "y", validation=HELD), "validation", evaluate={"validation": 0.3})
    with pytest.warns(UserWarning, match="60 of the 60"):
        fl.from_frame(stacked(TRAIN), "y", test=0, validation=stacked(TRAIN))
