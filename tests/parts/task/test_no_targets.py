"""Every reader takes data without targets: k-means clusters them, and supervised methods refuse them."""

import io
import json
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from sklearn.metrics import adjusted_rand_score
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.state.settings.dataset_changes import _method_for

pytestmark = pytest.mark.slow
CLUSTER = np.arange(40) % 2
X = (4 * CLUSTER[:, None] + np.random.default_rng(0).normal(0, 0.3, (40, 2))).astype("float32")
TENSOR = torch.from_numpy(X)
FRAME = pd.DataFrame(X, columns=["a", "b"]).assign(shop=np.repeat(["east", "west"], 20))
PIXELS = (40 + 30 * X).astype(np.uint8).reshape(40, 1, 1, 2)
RECORDS = [{"x": x, "weight": 1.0} for x in X]


@pytest.fixture(autouse=True)
def scratch(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def csv():
    FRAME.to_csv("shops.csv", index=False)
    return "shops.csv"


def images(*folders):
    for i, pixels in enumerate(PIXELS):
        (folder := Path("images", folders[i * len(folders) // 40])).mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels[0]).save(folder / f"{i}.png")
    return "images"


def parquet():
    files = [io.BytesIO() for _ in PIXELS]
    for file, pixels in zip(files, PIXELS, strict=True):
        Image.fromarray(pixels[0]).save(file, "png")
    pd.DataFrame({"image": [file.getvalue() for file in files]}).to_parquet("images.parquet")
    return "images.parquet"


def panel_for(frame):
    used = []
    panel = YourFile(lambda task, partition: used.append(task))
    panel.chooser.show(frame, "shops.csv")
    return panel, lambda: panel.use() or used[-1]


def uploaded():
    panel, use = panel_for(FRAME)
    panel.outcome.label = "none"
    assert not panel.button.disabled
    return use()


READERS = {
    "frame": (lambda: fl.from_frame(FRAME, client="shop"), FRAME),
    "frames": (lambda: fl.from_frame(dict([*FRAME.groupby("shop")[["a", "b"]]])), FRAME),
    "test frame": (lambda: fl.from_frame(FRAME[:30], sensitive="shop", test=FRAME[30:]), FRAME),
    "file": (lambda: fl.from_file(csv(), None, exclude=["shop"], keep_rows=True), "shops.csv"),
    "upload": (uploaded, FRAME),
    "test array": (lambda: fl.from_arrays(X[:30], test=X[30:]), X),
    "tensors": (lambda: fl.from_datasets(TensorDataset(TENSOR)), TensorDataset(TENSOR)),
    "bare samples": (lambda: fl.from_datasets([DataLoader(list(TENSOR), 8, collate_fn=torch.stack)] * 2), X),
    "records": (lambda: fl.from_datasets(RECORDS, target=False, inputs="x"), RECORDS),
    "images": (lambda: fl.from_folder(images(".")), PIXELS),
    "images in splits": (lambda: fl.from_folder(images("train", "test")), PIXELS),
    "images by client": (lambda: fl.from_folder(images("east", "west"), label=False), PIXELS),
    "parquet": (lambda: fl.from_folder(parquet()), PIXELS)}


@pytest.mark.parametrize("reader", READERS)
def test_a_supervised_method_is_refused(reader):
    with pytest.raises(fl.BadInput, match="no targets"):
        fl.run(fl.Experiment(task=READERS[reader][0](), rounds=1), progress=False)


@pytest.mark.parametrize("reader", [
    "frames", "test frame", "file", "test array", "tensors", "bare samples", "records", "images by client",
    "images in splits", "parquet"])
def test_k_means_finds_the_clusters(reader):
    make, samples = READERS[reader]
    task = make()
    partition = fl.Natural() if task.names_clients else fl.IID(clients=2)
    experiment = fl.Experiment(task=task, partition=partition, net=fl.Centres(clusters=2), local=fl.KMeans(), rounds=2)
    run = fl.run(experiment, out="run", progress=False)
    assert adjusted_rand_score(CLUSTER, np.ravel(run.predict(samples))) == 1 and "adjusted_rand" not in run.history


def test_the_lab_chooses_k_means_for_data_without_targets():
    experiment = fl.Experiment().model_copy(update={"task": uploaded()})
    assert experiment.changed(**_method_for(experiment)).method == fl.KMeans()


def test_the_upload_can_be_split_by_time():
    panel, use = panel_for(FRAME.assign(day=np.arange(40)[::-1], y=CLUSTER))
    panel.outcome.value = "y"
    panel.split.label = "By time: day"
    assert use().load().index.tolist() == [*range(8, 40)]


@pytest.mark.parametrize("marker", [-1, "?"])
def test_datasets_leave_out_unlabelled_samples(marker):
    labels = [marker if i % 4 == 3 else type(marker)(i % 2) for i in range(40)]
    samples = [*zip(TENSOR, labels, strict=True)]
    task = fl.from_datasets([samples[:12], samples[12:32]], samples[32:], unlabelled=marker)
    data = task.load()
    assert data.index.tolist() == [i for i in range(32) if i % 4 != 3] and data.client.bincount().tolist() == [9, 15]
    assert data.labels == ("0", "1") and data.test_y.tolist() == [0, 1, 0] * 2 and task.refreshed() is task
    with pytest.raises(fl.BadInput, match="client '1'"):
        fl.from_datasets([samples, samples[3::4]], unlabelled=marker)


def test_text_files_name_the_marker_only_if_it_is_given():
    assert "unlabelled" not in json.loads(fl.TextFiles().model_dump_json())
    for marker in (-1, 0, "none", False):
        found = fl.TextFiles.model_validate({"unlabelled": marker})._columns.unlabelled
        assert (found, type(found)) == (marker, type(marker))
