"""A named backbone reads the images or texts of a Dataset as it reads those of a folder or a list."""

import datasets
import numpy as np
import pytest
import torch
from PIL import Image
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.runs.export import new_rows
from tests.tiny_language import WORDS, tiny_model
from tests.tiny_photos import tiny_photos, tiny_vit

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
TEXTS = [" ".join(np.random.default_rng(i).choice(WORDS, 3 + i % 9)) for i in range(40)]
LABELS = [0] * 20 + [1] * 20


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("originals")
    tiny_photos(folder / "photos")
    for file in tiny_photos(folder / "equal"):
        Image.open(file).crop((0, 0, 40, 30)).save(file)
    tiny_vit(folder / "vit")
    tiny_model(folder / "encoder", "bert")
    return folder


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))


def tensor(file):
    return torch.tensor(np.array(Image.open(file))).permute(2, 0, 1) / 255


def hugging_face(files):
    columns = {"image": [*map(str, files)], "name": [file.name for file in files], "label": LABELS}
    return datasets.Dataset.from_dict(columns).cast_column("image", datasets.Image())


def trained(task, backbone):
    net = fl.Pretrained(backbone)
    return fl.run(
        fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), local=fl.SGD(epochs=2), rounds=2), progress=False
    )


@pytest.mark.parametrize(
    ("photos", "dataset_of"),
    [
        ("photos", lambda files: [(Image.open(file), label) for file, label in zip(files, LABELS, strict=True)]),
        ("photos", hugging_face),
        ("equal", hugging_face),
        ("equal", lambda files: [(tensor(file), label) for file, label in zip(files, LABELS, strict=True)]),
        ("equal", lambda files: TensorDataset(torch.stack([*map(tensor, files)]), torch.tensor(LABELS))),
    ],
)
def test_images_train_the_head_that_their_folder_trains(photos, dataset_of, folder, tmp_path):
    files = sorted((folder / photos).glob("*/*.png"))
    dataset = dataset_of(files)
    run, reference = (
        trained(task, folder / "vit") for task in (fl.from_datasets(dataset), fl.from_folder(folder / photos))
    )
    torch.testing.assert_close(run.model().state_dict(), reference.model().state_dict(), atol=1e-5, rtol=1e-4)
    expected = [*map(reference.experiment.task.labels.index, reference.predict(files))]
    assert run.predict(files).tolist() == run.predict(dataset).tolist() == expected
    if photos == "equal":
        assert run.predict(torch.stack([*map(tensor, files)])).tolist() == run.predict(files).tolist()
    if photos == "equal" and dataset_of is hugging_face:
        assert new_rows.predict(folder / photos, run.save_model(tmp_path / "export")).tolist() == expected


@pytest.mark.parametrize(
    "dataset",
    [
        [*zip(TEXTS, LABELS, strict=True)],
        datasets.Dataset.from_dict({"topic": TEXTS[::-1], "text": TEXTS, "label": LABELS}),
    ],
)
def test_texts_train_the_head_that_their_list_trains(dataset, folder, refused):
    task = fl.from_datasets(dataset)
    run, reference = (trained(each, folder / "encoder") for each in (task, fl.from_texts(TEXTS, LABELS)))
    torch.testing.assert_close(run.model().state_dict(), reference.model().state_dict(), atol=1e-5, rtol=1e-4)
    assert run.predict(TEXTS).tolist() == run.predict(dataset).tolist() == reference.predict(TEXTS).tolist()
    refused(lambda: fl.Experiment(task=task), "Pretrained")


def test_other_models_get_the_images_resized_in_training_and_prediction(folder):
    files = sorted((folder / "photos").glob("*/*.png"))
    dataset = hugging_face(files)
    task = fl.from_datasets(dataset, test=0)
    resized = fl.from_folder(folder / "photos", test=0).load().x
    torch.testing.assert_close(2 * task.load().x.load()[0] - 1, resized)
    run = fl.run(fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), rounds=3), progress=False)
    expected = run.model()((resized + 1) / 2).argmax(1).tolist()
    assert run.predict(files).tolist() == run.predict(dataset).tolist() == expected


def test_normalised_and_augmented_images_are_refused(folder, refused):
    class Flipped(TensorDataset):
        def __getitem__(self, i):
            x, y = super().__getitem__(i)
            return x.flip(2) if torch.rand(()) < 0.5 else x, y

    x, y = torch.rand(40, 3, 8, 8, generator=torch.Generator().manual_seed(0)), torch.tensor(LABELS)
    refused(lambda: trained(fl.from_datasets(TensorDataset(2 * x - 1, y)), folder / "vit"), "unnormalised")
    refused(lambda: trained(fl.from_datasets(Flipped(x, y)), folder / "vit"), "augmentation")


def test_hugging_face_rows_need_a_label_but_no_group():
    columns = {"x": np.eye(40).tolist(), "label": [None, *LABELS[1:]], "sex": [*"fm" * 19, "f", None]}
    rows = datasets.Dataset.from_dict(columns)
    for given in (rows, rows.cast_column("sex", datasets.ClassLabel(names=["f", "m"]))):
        with pytest.warns(UserWarning):
            data = fl.from_datasets(given, group="sex", test=0).load()
        assert data.index.tolist() == [*range(1, 40)] and data.y.tolist() == LABELS[1:]
        assert data.groups == ("f", "m") and data.group[-3:].tolist() == [1, 0, -1]
