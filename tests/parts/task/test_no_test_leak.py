"""Test data are never trained on, whatever the reader and the layout.

Samples 0 to 23 are the training data and 24 to 35 the test data. Each carries its number in its first input.
"""

import json
import os
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of, same_data, same_samples
from fedlab_widgets.widgets.data.own_data import YourFile

EAST, WEST, TRAIN, TEST, VALID = range(12), range(12, 24), range(24), range(24, 36), range(36, 48)
X, Y = np.arange(36.0)[:, None], np.arange(36) % 2
SITES, SPLIT = np.repeat(["east", "west", "test"], 12), np.repeat(["train", "train", "test"], 12)


def frame(rows):
    return pd.DataFrame({"n": np.array(rows) + 0.5, "y": np.array(rows) % 2})


def dataset(rows):
    return TensorDataset(torch.tensor(rows).float()[:, None], torch.tensor(rows) % 2)


def write(files):
    """Tables, LEAF files or folders of images below data/, by their endings."""
    for name, rows in files.items():
        path = Path("data", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix == ".json":
            users = {f"u{k}": {"x": [[i, 1] for i in rows[k::3]], "y": [i % 2 for i in rows[k::3]]} for k in range(3)}
            path.write_text(json.dumps({"users": list(users), "user_data": users}))
        elif path.suffix == ".parquet":
            frame(rows).to_parquet(path)
        elif path.suffix:
            frame(rows).to_csv(path, index=False)
        for i in () if path.suffix else rows:
            (path / "ab"[i % 2]).mkdir(parents=True, exist_ok=True)
            Image.new("L", (2, 2), i).save(path / "ab"[i % 2] / f"{i}.png")
    return [Path("data", name) for name in files]


def table(files, test=None):
    return lambda: write(files) and fl.from_file("data", "y", test=test)


def images(files, test=None):
    return lambda: write(files) and fl.from_folder("data", test=test)


def linked(link):
    write(CLIENTS | {"2024.csv": TEST})
    link(Path("data/2024.csv").absolute(), "later.csv")
    return fl.from_file("data", "y", test="later.csv")


def linked_images():
    write({"east": EAST, "west": WEST, "../later": TEST})
    Path("data/north").symlink_to(Path("later").absolute())
    return fl.from_folder("data", test="later")


def in_lab(files, upload=False):
    tasks, paths = [], write(files)
    panel = YourFile(lambda task, _: tasks.append(task))
    if upload:
        panel.chooser._read_files([(path.read_bytes(), path.name) for path in paths])
    else:
        panel.chooser.read("data")
    panel.outcome.value = "y"
    panel.use()
    os.chdir("data" if upload else ".")
    assert eval(tasks[0].made_by).sha256 == tasks[0].sha256
    return tasks[0]


CLIENTS, BOTH = {"east.csv": EAST, "west.csv": WEST}, ("east", "west")
PAIRS = {"east_train": EAST, "west_train": WEST, "east_test": TEST[:6], "west_test": TEST[6:]}
LAYOUTS = {
    "test= in the folder": (table(CLIENTS | {"2024.csv": TEST}, "data/../data/2024.csv"), BOTH),
    "test= a subfolder": (table({"east/a.csv": EAST, "west/a.csv": WEST, "new/a.csv": TEST}, "data/new"), BOTH),
    "test= above the clients": (table({"east/a.csv": EAST, "west/a.csv": WEST, "z.csv": TEST}, "data/z.csv"), BOTH),
    "test= replaces test.csv": (table(CLIENTS | {"test.csv": VALID, "new.csv": TEST}, "data/new.csv"), BOTH),
    "test= in a list": (lambda: fl.from_file(write(CLIENTS | {"z.csv": TEST}), "y", test=["data/z.csv"]), BOTH),
    "test= in a dict": (lambda: fl.from_file(dict(zip((*BOTH, "z"), write(CLIENTS | {"z.csv": TEST}), strict=True)),
                                             "y", test="data/z.csv"), BOTH),
    "symbolic link": (lambda: linked(os.symlink), BOTH),
    "hard link": (lambda: linked(os.link), BOTH),
    "holdout.csv": (table(CLIENTS | {"holdout.csv": TEST}), BOTH),
    "three splits": (table({"train.csv": TRAIN, "dev.csv": VALID, "test.csv": TEST}), ()),
    "endings": (table({"adult.data": TRAIN, "adult.test": TEST}), ()),
    "shards": (table({"train-00000-of-00002.parquet": EAST, "train-00001-of-00002.parquet": WEST,
                      "test-00000-of-00001.parquet": TEST}), ()),
    "pairs of files": (table({f"{name}.csv": rows for name, rows in PAIRS.items()}), BOTH),
    "pairs in folders": (table({f"{name.replace('_', '/')}.csv": rows for name, rows in PAIRS.items()}), BOTH),
    "split folders": (table({"train/east.csv": EAST, "train/west.csv": WEST, "test/north.csv": TEST}), BOTH),
    "test.csv above train": (table({"train/east.csv": EAST, "train/west.csv": WEST, "test.csv": TEST}), BOTH),
    "lab folder": (lambda: in_lab(CLIENTS | {"test.csv": TEST}), BOTH),
    "lab upload": (lambda: in_lab({"train.csv": TRAIN, "test.csv": TEST}, upload=True), ()),
    "frames": (lambda: fl.from_frame({"train": frame(TRAIN), "test": frame(TEST)}, "y"), ()),
    "pairs of frames": (lambda: fl.from_frame({name: frame(rows) for name, rows in PAIRS.items()}, "y"), BOTH),
    "split column": (lambda: fl.from_frame(frame(range(36)).assign(part=SPLIT), "y"), ()),
    "is_train": (lambda: fl.from_frame(frame(range(36)).assign(is_train=SPLIT == "train"), "y"), ()),
    "IsTest": (lambda: fl.from_frame(frame(range(36)).assign(IsTest=[0] * 24 + [1] * 12), "y"), ()),
    "client column": (lambda: fl.from_frame(frame(range(36)).assign(site=SITES), "y", client="site"), BOTH),
    "splits as clients": (lambda: fl.from_frame(frame(range(36)).assign(part=SPLIT), "y", client="part"), ()),
    "arrays": (lambda: fl.from_arrays(X, Y, client=SITES), BOTH),
    "mask of bytes": (lambda: fl.from_arrays(X, Y, test=(SPLIT == "test").astype(np.uint8)), ()),
    "labels with a full stop": (lambda: fl.from_frame({"train": frame(TRAIN).assign(y=["no", "yes"] * 12),
                                                       "test": frame(TEST).assign(y=["no.", "yes."] * 6)}, "y"), ()),
    "arrays of splits": (lambda: fl.from_arrays(X, Y, client=SPLIT), ()),
    "graph": (lambda: fl.from_graph([(4, 5), (14, 15), (26, 27), (27, 28)], X, Y, SITES), BOTH),
    "datasets": (lambda: fl.from_datasets({"train": dataset(TRAIN), "validation": dataset(VALID),
                                           "test": dataset(TEST)}), ()),
    "pairs of datasets": (lambda: fl.from_datasets({name: dataset(rows) for name, rows in PAIRS.items()}), BOTH),
    "images": (images({"east": EAST, "west": WEST, "test": TEST}), BOTH),
    "images with test= inside": (images({"east": EAST, "west": WEST, "new": TEST}, "data/new"), BOTH),
    "linked images": (linked_images, BOTH),
    "leaf": (images({"train/all.json": TRAIN, "test/all.json": TEST}, "data/test"), ("u0", "u1", "u2")),
}


@pytest.fixture(autouse=True)
def scratch(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("layout", LAYOUTS)
def test_splits_are_used_as_splits(layout):
    make, clients = LAYOUTS[layout]
    task = make()
    data = task.load()
    train, test = (x.flatten(1)[:, 0] for x in (data.x, data.test_x))
    assert (len(train), len(test), task.clients, task.names_clients) == (24, 12, clients, bool(clients))
    step = (train.max() - train.min()) / 23   # features may be standardised
    numbers = sorted(((test - train.min()) / step).tolist())
    assert numbers == pytest.approx(list(TEST), abs=1 if layout == "graph" else 0.01)   # neighbours are averaged


def test_a_column_marks_test_interactions():
    log = pd.DataFrame({"user": np.arange(36) % 4, "item": range(36), "part": SPLIT})
    with pytest.warns(UserWarning):
        task = fl.from_interactions(log, "user", "item")
        assert sorted(task.pairs().item[task.pairs().test]) == list(TEST)
        assert same_data(task, fl.from_interactions(log, "user", "item", test=0.2).sha256)


def test_what_cannot_be_separated_is_refused():
    write({"a.csv": TRAIN, "pictures": TRAIN})
    os.link("data/a.csv", "b.csv")
    for make in (lambda: fl.from_file("data/a.csv", "y", test="b.csv"), lambda: fl.from_file("data", "y", test="data"),
                 lambda: fl.from_folder("data/pictures", test="data"),
                 lambda: fl.from_datasets(dataset(range(36)), client=SITES)):
        with pytest.raises(fl.BadInput, match="test"):
            make()


@pytest.mark.parametrize("reader", [
    lambda rows: fl.from_arrays(X[:24], Y[:24], test=(X[rows], Y[rows])),
    lambda rows: fl.from_frame(frame(TRAIN), "y", test=frame(rows)),
    lambda rows: fl.from_file(*write({"a.csv": TRAIN}), "y", test=write({"b.csv": rows})),
    lambda rows: fl.from_folder(*write({f"a{rows[0]}": TRAIN}), test=write({f"b{rows[0]}": rows})[0])])
def test_copies_of_training_samples_are_counted(reader):
    with warnings.catch_warnings(action="error"):
        reader(TEST)
    with pytest.warns(match="7 of the 12 "):
        assert len(reader(range(17, 29)).load().y) == 24


def test_repetitions_that_chance_explains_give_no_warning():
    rng = np.random.default_rng(0)
    with warnings.catch_warnings(action="error"):
        for values in (2, 10, 30, 100, 1000):
            x, y = rng.integers(values, size=(1000, 2)) / values, rng.integers(2, size=1000)
            fl.from_arrays(x[:800], y[:800], test=(x[800:], y[800:]))


def test_people_and_categories_are_not_splits():
    people = [*(f"person {i}" for i in range(33)), "Dev", "Val", "test"]
    with pytest.warns(match="'Dev', 'Val' and 'test'"), pytest.warns(match="'test' does not define"):
        task = fl.from_frame(frame(range(36)).assign(who=people, by=["train", "bus"] * 18, test=Y), "y", client="who")
    assert task.report.features == ("n", "by = train", "test")
    assert len(task.clients) == 36 and "test" not in rows_of(task)


EARLIER = {
    "test= in the folder": "5e195f80d586fbebd2aa39134a5356aa9e606775e366fb64d0c0b32f9173fb36",
    "holdout.csv": "76fa527aa38edbf25aaf19e8dd4646da71b354c42ddf760dd9b759dea4d30235",
    "frames": "2689e01b2291ae13f8931eb91a899fe6926b80d741969b8d230c9c6cb91e1a0f",
    "split column": "fd69bb2e0cf9f031375374aa57c6fa2366cdbc8dd7a782e32a352f091b9aed45",
    "arrays": "09cf6e1d8251fb6cf5654fdf3e90fd9caad6378ce595760a32ec84003b6e35eb",
    "pairs of datasets": "086ee7230c3abb19a480bdee5f95b25fe5b426b22af1e64030782075df7d965e",
    "linked images": "0136b13c9e08da169a253ecbe7f1fce00213ae2a9342b98b5a666838d63ee60e"}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_runs_that_trained_on_splits_find_their_rows():
    """The fingerprints are those of version 0.5."""
    for layout, fingerprint in EARLIER.items():
        os.mkdir(layout)
        os.chdir(layout)
        task = LAYOUTS[layout][0]()
        if layout == "pairs of datasets":
            stored = task.model_copy(update={"sha256": fingerprint, "clients": tuple(PAIRS), "shape": (36, 1),
                                             "shared_split": False, "own_test_set": False})
            assert len(stored.restored(task).load().client.unique()) == 4
        else:
            stored = fl.Arrays(title=task.title, sha256=fingerprint)
            assert task.sha256 != fingerprint and (same_data(task, fingerprint) or same_samples(task, stored))
