"""However a dataset is stored, `from_folder` returns the same images, classes, clients and split."""

import gzip
import json
import struct

import numpy as np
import pytest
import torch
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.readers.images import image_parquet, picture_folder
from fedlab_widgets.readers.images.leaf_json import VOCABULARY

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SPLIT_NAMES = [("train", "test"), ("training_set", "test_set"), ("seg_train", "seg_test"), ("train", "eval"),
               ("Training", "Validation"), ("trainset", "testset"), ("TrainData", "TestData"), ("train2017", "val2017"),
               ("train", "hold-out"), ("Train Images", "Test Images"), ("train", "test1"), ("TRAIN", "DEV")]
LAYOUTS = ["{split}/{label}", "{label}/{split}", "{split}/{split}/{label}", "data/images/{split}/{label}",
           "{split}/{client}/{label}", "{client}/{split}/{label}", "{client}/{label}/{split}",
           "{client}_{split}/{label}"]


def put(path, content):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def save(path, pixels, **how):
    path.parent.mkdir(parents=True, exist_ok=True)
    Image.fromarray(pixels).save(path, **how)


def fill(folder, *places):
    for place in places:
        for i in range(6):
            save(folder / place / f"{i}.png", np.full((4, 4), i, np.uint8))
    return folder


def samples(task):
    """{(pixels, class, client, whether in the test set)}"""
    data = task.load()
    clients = [""] * len(data.y) if data.client is None else [data.client_names[i] for i in data.client]
    pixels = ((torch.cat([data.x, data.test_x]) + 1) * 127.5).round().byte().numpy()
    return {(image.tobytes(), data.labels[label], clients[i] if i < len(clients) else "", i >= len(clients))
            for i, (image, label) in enumerate(zip(pixels, [*data.y, *data.test_y], strict=True))}


def expected(x, labels, test, clients=None):
    return {(x[i].tobytes(), str(labels[i]), clients[i] if clients and not test[i] else "", test[i])
            for i in range(len(x))}


def dataset(seed, shape):
    """16 images, their class indices, and the test mask."""
    rng = np.random.default_rng(seed)
    return rng.integers(0, 256, (16, *shape), dtype=np.uint8), np.arange(16) % 2, np.arange(16) >= 12


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(24))
def test_test_images_are_never_trained_on(tmp_path, seed):
    x, y, test = dataset(seed, (4, 4))
    layout, names = LAYOUTS[seed % 8], SPLIT_NAMES[seed % 12]
    if "_{split}" in layout:
        names = ("train", names[1].lower() if names[1].isalpha() else "test")
    labels, clients = [("cat", "dog")[c] for c in y], [("north", "site 2")[i // 2 % 2] for i in range(16)]
    for i in range(16):
        place = layout.format(split=names[int(test[i])], label=labels[i], client=clients[i])
        save(tmp_path / place / f"{i}.png", x[i])
    assert samples(fl.from_folder(tmp_path)) == expected(x, labels, test, clients if "client" in layout else None)


@pytest.mark.slow
@pytest.mark.parametrize("places, labels, clients, tested, said", [
    (["train/cat", "train/dog", "test/unknown"], ("cat", "dog"), (), 2, "'unknown' is not a class"),
    (["train/cat", "train/dog", "val/cat", "test/images"], ("cat", "dog"), (), 6, "'images' is not a class"),
    (["train/cat", "train/dog", "test/cat", "test/Unlabeled"], ("cat", "dog"), (), 6, "'Unlabeled' is not a class"),
    (["train/cat", "train/dog", "test"], ("cat", "dog"), (), 2, "No labelled test images"),
    (["train/big cat", "train/dog", "test/Big_Cat", "test/dog"], ("Big_Cat", "dog"), (), 12, "read as one class"),
    (["train/cat", "train/dog", "test/cat", "test/fox"], ("cat", "dog", "fox"), (), 12, "training data lack"),
    (["north/a", "north/b", "south/A", "south/b"], ("A", "a", "b"), ("north", "south"), 5, ""),
    (["bus", "train", "truck"], ("bus", "train", "truck"), (), 4, ""),
    (["train/train", "train/bus", "test/train"], ("bus", "train"), (), 6, ""),
    (["seg_train/a", "seg_train/b", "seg_test/a", "seg_pred"], ("a", "b"), (), 6, "outside the training"),
    (["train/a", "train/b", "test/a", "train_augmented/a", "test_v2/a"], ("a", "b"), (), 6, "12 files are left out"),
    (["train_station/a", "train_station/b", "test_lab/a"], ("a", "b"), ("test_lab", "train_station"), 4,
     "'test_lab' are used for training"),
    (["photos/a", "photos/b", "test/a"], ("a", "b"), (), 6, "'test' are the test set"),
])
def test_doubtful_folders_are_read_or_named(tmp_path, places, labels, clients, tested, said):
    task = fl.from_folder(fill(tmp_path, *places))
    assert (task.labels, task.clients, len(task.load().test_y)) == (labels, clients, tested)
    assert said in task.report.text()


def idx(values):
    return struct.pack(f">2x2B{values.ndim}I", 8, values.ndim, *values.shape) + values.astype(np.uint8).tobytes()


@pytest.mark.parametrize("seed, names", list(enumerate([
    ["{split}-{kind}-idx{n}-ubyte"], ["{split}-{kind}-idx{n}-ubyte.gz"],
    ["MNIST/raw/{split}-{kind}-idx{n}-ubyte", "MNIST/raw/{split}-{kind}-idx{n}-ubyte.gz"],
    ["{split}-{kind}.idx{n}-ubyte", "{split}-{kind}-idx{n}-ubyte/{split}-{kind}-idx{n}-ubyte"],
    ["{split}/{kind}-idx{n}-ubyte.gz"], ["gzip/emnist-digits-{split}-{kind}-idx{n}-ubyte.gz"]])))
def test_idx_files(tmp_path, seed, names):
    x, y, test = dataset(seed, (5, 7))
    for name in names:
        for split, rows in (("train", ~test), ("test" if seed > 3 else "t10k", test)):
            for kind, values in (("images", x.swapaxes(1, 2) if "emnist" in name else x), ("labels", y)):
                put(tmp_path / name.format(split=split, kind=kind, n=values.ndim),
                    gzip.compress(idx(values[rows])) if name.endswith("gz") else idx(values[rows]))
    save(tmp_path / "doc" / "sprite.png", x[0])
    task = fl.from_folder(tmp_path)
    assert samples(task) == expected(x, y, test) and [*task.report.left_out] == ["doc/sprite.png"]


@pytest.mark.parametrize("files, says", [
    ({"train-labels-idx1-ubyte": None}, "no matching file of labels"),
    ({"train-labels-idx1-ubyte": idx(np.zeros(3))}, "has shape (3,)"),
    ({"train-images-idx3-ubyte": idx(np.zeros((16, 2, 2)))[:-1]}, "does not match its shape"),
    ({"train-images-idx3-ubyte": gzip.compress(idx(np.zeros((16, 2, 2))))[:-9]}, "Download it again"),
    ({"train-images-idx3-ubyte": b"<html>"}, "header of an idx file"),
    ({"train-images-idx3-ubyte": struct.pack(">4I", 2051, 16, 10**6, 10**6)}, "of memory"),
    ({"other/train-images-idx3-ubyte": b""}, "several datasets")])
def test_damaged_idx_files_are_refused(tmp_path, refused, files, says):
    whole = {"train-images-idx3-ubyte": idx(np.zeros((16, 2, 2))), "train-labels-idx1-ubyte": idx(np.arange(16) % 2)}
    for name, content in (whole | files).items():
        if content is not None:
            put(tmp_path / name, content)
    refused(lambda: fl.from_folder(tmp_path), says)


def test_cifar_100(tmp_path, refused):
    x, y, test = dataset(0, (3, 32, 32))
    for name, rows in (("train.bin", ~test), ("test.bin", test)):
        records = np.column_stack([1 - y, y, x.reshape(16, -1)]).astype(np.uint8)
        put(tmp_path / "binary" / "cifar-100-binary" / name, records[rows].tobytes())
    put(tmp_path / "binary/cifar-100-binary/fine_label_names.txt", "\ufeffapple\r\nbee\r\n".encode())
    assert samples(fl.from_folder(tmp_path / "binary")) == expected(x, [("apple", "bee")[c] for c in y], test)
    assert samples(fl.from_folder(tmp_path / "binary", label="coarse_label")) == expected(x, 1 - y, test)
    refused(lambda: fl.from_folder(tmp_path / "binary", size=8), "size", "does not apply")
    for name in ("train", "test", "meta"):
        put(tmp_path / "python" / name, b"pickle")
    refused(lambda: fl.from_folder(tmp_path / "python"), "CIFAR-100 as pickles", "fl.CIFAR100().download()")


@pytest.mark.parametrize("seed, name", list(enumerate([
    "{split}.parquet", "data/{split}-00000-of-00001.parquet", "default/{split}/0000.parquet"])))
def test_image_parquet(tmp_path, parquet, seed, name):
    x, y, test = dataset(seed, (3, 6, 4))
    sites = ["007", "1.10"] * 8
    for split, rows in (("train", ~test), ("validation", test)):
        put(tmp_path / name.format(split=split), parquet(x[rows], "img", site=sites[:rows.sum()],
                                                         kind=(y[rows], ["zebra", "ant"])))
    put(tmp_path / name.format(split="test"), parquet(x[:2], "img", site=sites[:2], kind=([-1, -1], ["zebra", "ant"])))
    task = fl.from_folder(tmp_path, client="site")
    assert samples(task) == expected(x, [("zebra", "ant")[c] for c in y], test, sites)
    assert task.labels == ("zebra", "ant") and "left out: no label" in task.report.text()
    assert fl.from_folder(tmp_path / name.format(split="train"), size=2, colour=False).shape == (12, 1, 2, 2)


def test_parquet_that_cannot_be_used(tmp_path, parquet, refused, monkeypatch, fill_memory):
    import pandas as pd

    x, y, _ = dataset(0, (1, 4, 4))
    put(tmp_path / "a" / "train.parquet", parquet(x, age=y.tolist(), sex=y.tolist()))
    refused(lambda: fl.from_folder(tmp_path / "a"), "label=", "age, sex")
    refused(lambda: fl.from_folder(tmp_path / "a", label="Sex"), "'Sex'", "age, sex")
    put(tmp_path / "b" / "train.parquet", b"version https://git-lfs.github.com/spec/v1")
    refused(lambda: fl.from_folder(tmp_path / "b"), "Git LFS")
    refused(lambda: fl.from_folder(tmp_path), "several folders")
    pd.DataFrame({"x": y}).to_parquet(tmp_path / "b" / "train.parquet")
    refused(lambda: fl.from_folder(tmp_path / "b"), "fl.from_file")
    fill_memory()
    monkeypatch.setattr(image_parquet, "read_table", None)   # refused before any column is read
    refused(lambda: fl.from_folder(tmp_path / "a"), "of memory")


def leaf(path, users, encoding="utf-8"):
    put(path, json.dumps({"users": list(users), "user_data": users}).encode(encoding))


@pytest.mark.slow
@pytest.mark.parametrize("seed, top", [(0, "."), (1, "data"), (2, "leaf/data/femnist/data")])
def test_leaf_folders_as_preprocessing_leaves_them(tmp_path, monkeypatch, seed, top):
    x, y, test = dataset(seed, (1, 28, 28))
    writers = np.array(["f1", "f1", "f2", "f2"] * 4)
    for stage, rows in (("train", ~test), ("test", test), ("all_data", y >= 0), ("sampled_data", y >= 0)):
        leaf(tmp_path / top / stage / "all_data_0.json", {
            writer: {"x": (x[rows & (writers == writer)].reshape(-1, 784) / 255).tolist(),
                     "y": y[rows & (writers == writer)].tolist()} for writer in ("f1", "f2", "f3")},
             ("utf-8", "utf-8-sig", "utf-16")[seed])
    fill(tmp_path / top, "raw_data/by_class/30/hsf_0", "raw_data/by_write/hsf_0/f1/d1")
    monkeypatch.setattr(picture_folder, "MOST_FILES", 10)   # the source images are not even listed
    assert samples(fl.from_folder(tmp_path)) == expected(x, y, test, writers.tolist())


def test_leaf_shakespeare_and_synthetic(tmp_path, refused, monkeypatch, fill_memory):
    text = "To be, or not to be, that is the question"
    windows = {"x": [text[i:i + 8] for i in range(20)], "y": list(text[8:28])}
    for stage in ("all_data", "sampled_data"):
        leaf(tmp_path / "plays" / stage / "all_data.json", {"HAMLET": windows, "GHOST": windows})
    task = fl.from_folder(tmp_path / "plays", test=0)
    data = task.load()
    assert task.shape == (40, 8) and len(task.labels) == 80 and task.clients == ("GHOST", "HAMLET")
    assert "".join(VOCABULARY[int(token)] for token in [*data.x[0], *data.y[:20]]) == text[:28]
    leaf(tmp_path / "vectors" / "data.json", {user: {"x": [[-1.5, 2.0]] * 6, "y": [0, 4.0] * 3} for user in "ab"})
    task = fl.from_folder(tmp_path / "vectors")
    assert task.labels == ("0", "4") and task.load().x[0].tolist() == [-1.5, 2.0]
    fill_memory()
    refused(lambda: fl.from_folder(tmp_path / "vectors"), "of memory")


@pytest.mark.slow
@pytest.mark.parametrize("bits, suffix", [(8, "png"), (10, "tif"), (12, "png"), (14, "png"), (16, "tif")])
def test_sixteen_bit_files_keep_their_contrast(tmp_path, bits, suffix):
    x, y, test = dataset(bits, (4, 4))
    x[test] //= 8   # darker images stay darker, also in a test folder of their own
    x[0, 0, 0] = 255
    for i in range(16):
        values = (x[i].astype(np.uint16) << bits - 8) + (2 ** (bits - 8) - 1)
        save(tmp_path / "ab"[int(test[i])] / str(y[i]) / f"{i}.{suffix}", values)
    assert samples(fl.from_folder(tmp_path / "a", test=tmp_path / "b")) == expected(x, y, test)
    assert samples(fl.from_folder(tmp_path / "a", test=tmp_path / "b", bits=16)) == expected(
        ((x.astype(np.uint16) << bits - 8) >> 8).astype(np.uint8), y, test)


@pytest.mark.slow
@pytest.mark.parametrize("suffix", ["png", "tif", "jpg", "webp"])
@pytest.mark.parametrize("orientation", [1, 3, 6, 8])
def test_small_images_keep_their_upright_shape(tmp_path, orientation, suffix):
    exif = Image.Exif()
    exif[0x0112] = orientation
    for i in range(10):
        save(tmp_path / "ab"[i % 2] / f"{i}.{suffix}", np.zeros((8, 16), np.uint8), exif=exif)
    task = fl.from_folder(tmp_path)
    assert task.shape[2:] == ((16, 8) if orientation > 4 else (8, 16)) and "stretched" not in task.report.text()
