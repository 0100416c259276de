"""Held-out predictions name their row or file, and their classes are values of the user's target."""

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from tests.marks import slow_except
from tests.tiny_language import tiny_model

pytestmark = pytest.mark.filterwarnings("ignore")


def table(start, count=60):
    """Each row's target is unique. Some rows lack it, and others their group."""
    row = np.arange(count)
    columns = {"a": np.sin(row), "b": np.cos(row), "y": np.where(row % 7 == 3, np.nan, start + row + 0.5)}
    return pd.DataFrame(columns | {"sex": np.where(row % 11 == 5, None, np.where(row % 2, "f", "m"))})


TRAIN, SEPARATE = table(0), {"test": table(100, 20), "validation": table(200, 20)}


def frames(sets, _):
    return fl.from_frame(TRAIN, "y", sensitive="sex", **sets)


def files(sets, folder):
    (folder / "sites").mkdir()
    TRAIN[:25].to_csv(folder / "sites" / "a.csv", index=False)
    TRAIN[25:].to_csv(folder / "sites" / "b.csv", index=False)
    return fl.from_file(folder / "sites", outcome="y", sensitive="sex", **sets)


def arrays(sets, _):
    def pair(rows):
        return rows[["a", "b"]].to_numpy(), rows.y.fillna(-1).to_numpy()

    separate = {name: pair(rows) for name, rows in sets.items() if hasattr(rows, "columns")}
    return fl.from_arrays(*pair(TRAIN), unlabelled=-1, **sets | separate)


def datasets(sets, _):
    def dataset(rows):
        return TensorDataset(torch.tensor(rows[["a", "b"]].to_numpy("f")), torch.tensor(rows.y.fillna(0).to_numpy("f")))

    separate = {name: dataset(rows) for name, rows in sets.items() if hasattr(rows, "columns")}
    return fl.from_dataset(dataset(TRAIN), **sets | separate)


def texts(sets, folder):
    def worded(rows):
        return rows[["y", "sex"]].assign(text=["the cat", "a dog"] * (len(rows) // 2))

    separate = {name: worded(rows) for name, rows in sets.items() if hasattr(rows, "columns")}
    model = tiny_model(folder / "bert", "bert")
    return fl.from_texts(worded(TRAIN), "y", tokenizer=model, group="sex", kind="regression", **sets | separate)


MASKS = {"test": np.arange(60) % 4 == 0, "validation": np.arange(60) % 4 == 1}


@pytest.mark.parametrize("sets", [{}, MASKS, SEPARATE], ids=["drawn", "masks", "separate"])
@pytest.mark.parametrize("read", slow_except([frames, files, arrays, datasets, texts], frames))
def test_each_prediction_names_its_row(read, sets, tmp_path):
    task = read(sets, tmp_path)
    net = fl.HuggingFace(path=task.tokenizer) if read is texts else fl.MLP()
    e = fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), rounds=1)
    run = fl.run(e, tmp_path / "run", progress=False)
    for on in ("test", "validation"):
        held = run.predict(on=on)
        source = SEPARATE[on] if sets is SEPARATE else TRAIN
        assert held.targets == pytest.approx(source.y.fillna(0).iloc[held.rows].to_numpy(), abs=0.01)
        assert held.files is None and held.to_frame().row.tolist() == held.rows.tolist()


@pytest.mark.slow
def test_each_prediction_names_its_image_and_its_class(tmp_path):
    for grade in (3, 5):
        (tmp_path / "scans" / str(grade)).mkdir(parents=True)
        for number in range(20):
            Image.new("L", (4, 4), 40 * grade + number).save(tmp_path / "scans" / str(grade) / f"{number}.png")
    e = fl.Experiment(task=fl.from_folder(tmp_path / "scans"), partition=fl.IID(clients=2), net=fl.MLP(), rounds=1)
    run = fl.run(e, tmp_path / "run", progress=False)
    for on in ("test", "validation"):
        held = run.predict(on=on)
        assert [Image.open(file).getpixel((0, 0)) // 40 for file in held.files] == held.targets.tolist()
        assert held.predictions.tolist() == run.predict([*held.files]).tolist()
