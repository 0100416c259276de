"""The label -1 does not become a class in silence, and `unlabelled=` leaves such samples out."""

import tempfile
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of, same_data
from fedlab_widgets.readers.text.text_corpus import Columns
from fedlab_widgets.readers.text.text_input import read_corpus

X = np.random.default_rng(0).normal(size=(48, 2)).astype("float32")
Y = np.arange(48) % 4 - 1
KNOWN = Y >= 0


def frame(y):
    return pd.DataFrame({"a": X[:, 0], "b": X[:, 1], "y": y})


def from_csv(y, folder, **more):
    frame(y).to_csv(folder / "data.csv", index=False)
    return fl.from_file(folder / "data.csv", "y", **more)


def from_images(y, folder, **more):
    for i, label in enumerate(y):
        (folder / str(label)).mkdir(exist_ok=True)
        Image.new("L", (4, 4), i).save(folder / str(label) / f"{i}.png")
    return fl.from_folder(folder, **more)


READERS = {
    "arrays": lambda y, _, **more: fl.from_arrays(X, y, **more),
    "float tensor": lambda y, _, **more: fl.from_arrays(X, torch.tensor(y).float()[:, None], **more),
    "strings": lambda y, _, **more: fl.from_arrays(X, y.astype(str), **more),
    "frame": lambda y, _, **more: fl.from_frame(frame(y), "y", **more),
    "categorical": lambda y, _, **more: fl.from_frame(frame(pd.Categorical(y, ordered=True)), "y", **more),
    "file": from_csv,
    "file of floats": lambda y, folder, **more: from_csv(y.astype(float), folder, **more),
    "folder": from_images,
    "graph": lambda y, _, **more: fl.from_graph([(i, i + 1) for i in range(47)], X, y, np.arange(48) // 24, **more),
    "short texts": lambda y, _, **more: fl.from_texts([f"text {i}" for i in range(48)], y, **more)}


@pytest.fixture(params=READERS)
def read(request, tmp_path):
    """The classes as numbers, the number of samples, and the number of warnings that offer the argument."""
    def reader(y, **more):
        with warnings.catch_warnings(record=True, action="always") as seen:
            task = READERS[request.param](y, Path(tempfile.mkdtemp(dir=tmp_path)), **more)
        return sorted(map(float, task.labels)), task.shape[0], sum("unlabelled=" in str(w.message) for w in seen)

    return reader


@pytest.mark.slow
def test_the_mark_gets_a_warning_and_can_be_left_out_or_confirmed(read):
    assert read(Y) == ([-1, 0, 1, 2], 48, 1)
    assert read(Y, unlabelled=False) == ([-1, 0, 1, 2], 48, 0)
    assert read(Y, unlabelled=-1) == read(Y, unlabelled="-1") == ([0, 1, 2], 36, 0)
    assert read(Y, unlabelled=0) == ([-1, 1, 2], 36, 1)


@pytest.mark.slow
@pytest.mark.parametrize("classes, warned", [([-1, 1], 0), ([-1, 0], 0), ([-2, -1, 0, 1], 0), ([-1, 0, 1], 1),
                                             ([-100, 0, 1], 1)])
def test_negative_labels_stay_classes(read, classes, warned):
    assert read(np.resize(classes, 48)) == (classes, 48, warned)


def test_groups_clients_and_the_test_mask_follow_their_samples():
    given = {"group": np.arange(48) % 5, "client": np.arange(48) % 3, "test": np.arange(48) > 35}
    task = fl.from_arrays(X, Y, unlabelled=-1, **given)
    assert same_data(task, fl.from_arrays(X[KNOWN], Y[KNOWN], **{k: v[KNOWN] for k, v in given.items()}).sha256)
    assert task.load().unlabelled.index.tolist() == np.flatnonzero(~KNOWN[:36]).tolist()
    assert task.load().index.tolist() == np.flatnonzero(KNOWN[:36]).tolist()   # index lists count all given samples


@pytest.mark.filterwarnings("ignore")
def test_a_separate_test_set_loses_them_too():
    for task in (fl.from_arrays(X, Y, test=(X + 1, Y), unlabelled=-1),
                 fl.from_frame(frame(Y), "y", test=frame(Y), unlabelled=-1)):
        assert task.labels == ("0", "1", "2") and rows_of(task)["y"].tolist() == Y[KNOWN].tolist() * 2
    assert "unlabelled=-1" in task.made_by


@pytest.mark.slow
@pytest.mark.parametrize("spelling", ["−1", "(1)", "1-", "-1.0"])
def test_other_spellings_in_a_file(tmp_path, spelling):
    y = np.where(KNOWN, Y.astype(str), spelling)
    with pytest.warns(match="unlabelled=-1"):
        from_csv(y, tmp_path)
    with pytest.warns(match="12 rows"):
        assert from_csv(y, tmp_path, unlabelled=-1).labels == ("0", "1", "2")


def test_texts_for_a_tokenizer():
    def corpus(unlabelled):
        return read_corpus([f"text {i}" for i in range(48)], Columns(labels=Y, unlabelled=unlabelled))

    assert [sum("unlabelled=" in note for note in corpus(each).notes) for each in (None, False, -1)] == [1, 0, 0]
    assert [text is not None for text in corpus(-1).texts] == KNOWN.tolist()


def test_datasets_refuse_or_warn():
    with pytest.raises(fl.BadInput, match="-1"):
        fl.from_datasets(torch.utils.data.TensorDataset(torch.tensor(X), torch.tensor(Y)))
    with pytest.warns(match="-1"):
        fl.from_datasets([(torch.tensor(x), str(y)) for x, y in zip(X, Y, strict=True)])


@pytest.mark.parametrize("y, more", [
    (Y, {"unlabelled": True}), (Y, {"unlabelled": [-1]}), (np.stack([Y, Y], 1), {"unlabelled": -1}),
    (np.full(48, -1), {"unlabelled": -1}), (Y, {"unlabelled": -1, "test": (X, np.full(48, -1))})])
def test_bad_input(y, more):
    with pytest.raises(fl.BadInput, match="labelled|10 samples"):
        fl.from_arrays(X, y, **more)
