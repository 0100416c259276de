"""Pictures from the user's own disk: folders by class, CIFAR-10's binary files, FEMNIST in LEAF's JSON."""

import json
import warnings

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.core.errors import BadInput


def save(path, picture=None, **how):
    path.parent.mkdir(parents=True, exist_ok=True)
    (picture or Image.new("L", (4, 4), 0)).save(path, **how)


def twelve(folder, *labels):
    """Twelve black pictures, each with its number in its first value."""
    for i in range(12):
        picture = Image.new("L", (4, 4), 0)
        picture.putpixel((0, 0), i)
        save(folder / labels[i % len(labels)] / f"{i:02}.png", picture)


def all_rows(task):
    """x, y and client of both sets together, in order of the number in the first value."""
    data = task.load()
    x, y = torch.cat([data.x, data.test_x]), torch.cat([data.y, data.test_y])
    order = x[:, 0, 0, 0].argsort()
    return x[order], y[order]


def test_classes_are_the_folders(tmp_path):
    twelve(tmp_path / "pets", "cat", "dog")
    task = fl.from_folder(tmp_path / "pets")
    assert (task.title, task.labels, task.shape) == ("pets", ("cat", "dog"), (12, 1, 4, 4))
    x, y = all_rows(task)
    assert y.tolist() == [0, 1] * 6
    assert x[:, 0, 0, 0].tolist() == pytest.approx([i / 127.5 - 1 for i in range(12)])   # black is -1, white 1
    assert (x[:, 0, 1:] == -1).all()
    assert "12 images are used, 4 × 4 pixels, grey" in task.report.text()
    assert fl.from_folder(tmp_path / "pets") == task


def test_upper_folders_are_clients_by_name(tmp_path):
    twelve(tmp_path, "north/cat", "south/cat", "north/dog", "south/dog")
    task = fl.from_folder(tmp_path)
    assert (task.clients, task.labels) == (("north", "south"), ("cat", "dog"))
    run = fl.run(fl.Experiment(task=task, partition="natural", net="logistic", rounds=1), tmp_path / "run",
                 progress=False)
    assert [client["name"] for client in run.events[0].clients] == ["north", "south"]


def test_an_official_test_set_is_kept(tmp_path):
    twelve(tmp_path, "train/cat", "train/dog", "test/cat", "test/dog")
    data = fl.from_folder(tmp_path).load()
    number = ((data.test_x[:, 0, 0, 0] + 1) * 127.5).round()
    assert sorted(number.tolist()) == [2, 3, 6, 7, 10, 11] and len(data.x) == 6


def test_what_cannot_be_used_is_listed_with_the_reason(tmp_path):
    twelve(tmp_path, "cat", "dog")
    (tmp_path / "cat" / "notes.txt").write_text("hello")
    (tmp_path / "dog" / "cut.png").write_bytes((tmp_path / "dog" / "01.png").read_bytes()[:40])
    (tmp_path / "cat" / ".hidden.png").write_text("no picture")
    with pytest.warns(UserWarning, match="notes.txt"):
        task = fl.from_folder(tmp_path)
    assert task.shape[0] == 12
    assert task.report.left_out == {"cat/notes.txt": "not a supported image format such as PNG or JPEG",
                                        "dog/cut.png": "damaged or not an image"}


@pytest.mark.parametrize("picture, how, expected", [
    (Image.new("RGB", (2, 2), (255, 0, 51)), {}, [1, -1, -0.6]),
    (Image.new("RGBA", (2, 2), (0, 0, 0, 0)), {}, [1, 1, 1]),                                # transparent: white
    (Image.fromarray(np.full((2, 2), 51 << 8, np.uint16)), {}, [-0.6] * 3),
    (Image.new("P", (2, 2), 0), {}, [-1, -1, -1]),
])
def test_pixels_of_every_mode(tmp_path, picture, how, expected):
    for i in range(10):
        save(tmp_path / "ab"[i % 2] / f"{i}.png", picture, **how)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        x = fl.from_folder(tmp_path, colour=True).load().x
    assert x[:, :, 0, 0].tolist() == [pytest.approx(expected)] * 8


def test_a_picture_taken_sideways_stands_upright(tmp_path):
    lying = Image.new("L", (4, 2), 0)   # the camera was turned: its left edge is the picture's top
    for y in (0, 1):
        lying.putpixel((0, y), 255)
    exif = Image.Exif()
    exif[0x0112] = 6
    for i in range(10):
        save(tmp_path / "ab"[i % 2] / f"{i}.png", lying, exif=exif)
    x = fl.from_folder(tmp_path, size=(4, 2)).load().x
    assert x[0, 0].tolist() == [[1, 1], [-1, -1], [-1, -1], [-1, -1]]


def test_cifar_10_in_its_binary_version(tmp_path):
    classes = np.arange(10, dtype=np.uint8)
    for name, red in (("data_batch_1.bin", 255), ("test_batch.bin", 0)):
        pixels = np.zeros((10, 3072), np.uint8)
        pixels[:, :1024] = red
        (tmp_path / name).write_bytes(np.concatenate([classes[:, None], pixels], 1).tobytes())
    (tmp_path / "batches.meta.txt").write_text("\n".join("plane car bird cat deer dog frog horse ship truck".split()))
    with pytest.warns(UserWarning, match="data_batch_2.bin"):
        task = fl.from_folder(tmp_path)
    data = task.load()
    assert task.shape == (20, 3, 32, 32) and len(data.test_x) == 10
    assert [task.labels[i] for i in data.y] == "plane car bird cat deer dog frog horse ship truck".split()
    assert (data.x[:, 0] == 1).all() and (data.x[:, 1:] == -1).all() and (data.test_x == -1).all()
    (tmp_path / "test_batch.bin").write_bytes(b"0" * 100)
    with pytest.raises(BadInput, match="test_batch.bin has 100 bytes"):
        fl.from_folder(tmp_path)


def femnist(folder, **writers):
    """A file as LEAF writes it, of each writer the classes given."""
    folder.mkdir(parents=True, exist_ok=True)
    data = {who: {"x": [[c / 100] * 784 for c in held], "y": held} for who, held in writers.items()}
    (folder / "all_data_0.json").write_text(json.dumps({
        "users": list(data), "num_samples": [len(held) for held in writers.values()], "user_data": data}))


@pytest.mark.filterwarnings("ignore:.*contains 'A' and 'a', which differ")
def test_femnist_as_leaf_writes_it(tmp_path):
    femnist(tmp_path / "data" / "train", f0001=[0, 10, 36] * 2, f0002=[0, 10])
    femnist(tmp_path / "data" / "test", f0001=[10], f0002=[36])
    task = fl.from_folder(tmp_path)
    data = task.load()
    assert (task.labels, task.clients) == (("0", "A", "a"), ("f0001", "f0002"))   # digits, capitals, small letters
    assert data.y.tolist() == [0, 1, 2, 0, 1, 2, 0, 1] and data.client.tolist() == [0] * 6 + [1] * 2
    assert data.test_y.tolist() == [1, 2]
    assert data.x[1, 0, 0, 0].item() == pytest.approx(round(0.1 * 255) / 127.5 - 1)


def test_a_run_folder_can_keep_the_pictures(tmp_path):
    twelve(tmp_path / "pets", "train/cat", "train/dog", "test/cat", "test/dog")
    task = fl.from_folder(tmp_path / "pets", keep_rows=True)
    before = task.load()
    fl.run(fl.Experiment(task=task, partition=fl.IID(clients=2), net="logistic", rounds=1),
           tmp_path / "run", progress=False)
    from fedlab_widgets.parts.task import arrays
    arrays.ROWS.pop(task.sha256, None)
    after = fl.Run(tmp_path / "run").experiment.task.load()
    assert all(torch.equal(getattr(before, name), getattr(after, name)) for name in ("x", "y", "test_x", "test_y"))


@pytest.mark.parametrize("make, how, says", [
    (lambda folder: None, {}, "contains no images"),
    (lambda folder: twelve(folder, "a/b/c", "a/b/d", "e/f/c"), {}, "3 folders deep"),
    (lambda folder: twelve(folder, "cat", "dog"), {"size": 0}, "size = 0 is not a valid image size; give 1 to 1,024"),
    (lambda folder: save(folder / "cat" / "1.png"), {}, "at least 10 images in two classes"),
    (lambda folder: (folder / "data_batch_1").write_bytes(b"pickle"), {}, "download its binary version"),
    (lambda folder: (folder / "a.json").write_text("[1, 2"), {}, "a.json is not a complete JSON file"),
    (lambda folder: (folder / "a.json").write_text('{"user_data": {"u": {"x": ["a word"], "y": [0]}}}'), {},
     "FEMNIST, Shakespeare and the synthetic one are supported"),
])
def test_refusals_name_the_way_out(tmp_path, make, how, says):
    make(tmp_path)
    with pytest.raises(BadInput, match=says):
        fl.from_folder(tmp_path, **how)


def test_no_folder(tmp_path):
    with pytest.raises(BadInput, match="is not a folder on the machine where this kernel runs"):
        fl.from_folder(tmp_path / "missing")


@pytest.mark.slow
@settings(deadline=None, derandomize=True, max_examples=40)
@given(st.data())
def test_broken_files_give_no_traceback(tmp_path_factory, data):
    """Pictures, batches and JSON with bytes changed, cut off or added: read, left out with a reason, or refused."""
    folder = tmp_path_factory.mktemp("broken")
    kind = data.draw(st.sampled_from(["png", "jpg", "gif", "tiff", "bmp", "json", "bin"]))
    if kind == "json":
        femnist(folder, u=[1, 2] * 5)
        path = folder / "all_data_0.json"
    elif kind == "bin":
        path = folder / "data_batch_1.bin"
        path.write_bytes(bytes(3073 * 10))
    else:
        for i in range(12):
            save(folder / "ab"[i % 2] / f"{i}.{kind}", Image.new("L", (5, 4), 20 * i))
        path = folder / "a" / f"0.{kind}"
    whole = bytearray(path.read_bytes())
    for place, byte in data.draw(st.lists(st.tuples(st.integers(0, len(whole) - 1), st.integers(0, 255)), max_size=8)):
        whole[place] = byte
    path.write_bytes(whole[:data.draw(st.integers(0, len(whole)))] + data.draw(st.binary(max_size=20)))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        try:
            task = fl.from_folder(folder)
        except BadInput:
            return
    assert torch.isfinite(task.load().x).all()
