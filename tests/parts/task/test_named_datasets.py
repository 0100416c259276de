"""Named datasets, downloaded by the real client libraries from a loopback server with synthetic files."""

import csv
import hashlib
import io
import json
import shutil

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.cli.download import download
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.parts.task.benchmarks.downloadable import Downloadable, DownloadError, NotDownloaded
from fedlab_widgets.readers.images.leaf_json import CHARACTERS, VOCABULARY

from ...widgets.form.driving import form_of

NAMED = [cls for cls in fl.catalogue("task").values() if issubclass(cls, Downloadable)]
NAMES = ["zebra", "ant", "mole"]   # not in alphabetical order
ACS = "AGEP COW SCHL MAR OCCP POBP RELP WKHP SEX RAC1P ST PINCP".split()
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:A network error", "ignore:Invalid cache")]


@pytest.fixture
def publish(hub, parquet):
    """publish(cls, seed) puts random files of that dataset on the server and returns what they contain."""

    def put(repository, name, content):
        hub.files[f"/datasets/{repository}/resolve/main/{name}"] = content

    def images(cls, rng):
        x, y = rng.integers(0, 256, (90, *cls.image_shape), dtype=np.uint8), rng.integers(0, 3, 90)
        if cls is fl.FEMNIST:
            writers = rng.permutation(np.repeat(["f07", "f01", "f12"], [20, 30, 40])).tolist()
            put("flwrlabs/femnist", "data/train-00000-of-00001.parquet",
                parquet(x, writer_id=writers, hsf_id=[0] * 90, character=(y, CHARACTERS)))
            return x, y, writers
        repository, folder, image = {fl.FashionMNIST: ("zalando-datasets/fashion_mnist", "fashion_mnist", "image"),
                                     fl.CIFAR10: ("uoft-cs/cifar10", "plain_text", "img"),
                                     fl.CIFAR100: ("uoft-cs/cifar100", "cifar100", "img")}[cls]
        for split, rows in (("train", slice(70)), ("test", slice(70, None))):
            labels = {"label": (y[rows], NAMES)} if cls is not fl.CIFAR100 else {
                "fine_label": (y[rows], NAMES), "coarse_label": (y[rows] // 2, ["big", "small"])}
            put(repository, f"{folder}/{split}-00000-of-00001.parquet", parquet(x[rows], image, **labels))
        return x, y

    def plays(rng):
        texts = {role: "".join(rng.choice(list(VOCABULARY), length))
                 for role, length in (("LEAR", 1200), ("NA", 900), ("007", 1000), ("PAGE", 100))}
        rows = [(role, text[i:i + 80], text[i + 80]) for role, text in texts.items() for i in range(len(text) - 80)]
        csv.writer(file := io.StringIO()).writerows([("character_id", "x", "y"), *rows])
        put("flwrlabs/shakespeare", "shakespeare.csv", file.getvalue().encode())
        return texts

    def census(rng):
        values = dict(zip(ACS, (rng.integers(1, high, 300) for high in (
            90, 9, 24, 5, 900, 500, 17, 99, 3, 10, 2, 100_000)), strict=True)) | {"ST": rng.choice([6, 48, 72], 300)}
        arff = "\n".join(["@RELATION acs", *(f"@ATTRIBUTE {name} REAL" for name in ACS), "@DATA", *(
            ",".join(f"{value}.0" for value in row) for row in zip(*values.values(), strict=True)), ""]).encode()
        path = "/data/v1/download/1/acs.arff"
        about = {"id": "43141", "name": "ACSIncome", "version": "1", "status": "active", "format": "ARFF",
                 "file_id": "1", "description": "", "url": hub.url + path,
                 "md5_checksum": hashlib.md5(arff).hexdigest()}
        features = [{"index": str(i), "name": name, "data_type": "numeric", "is_target": str(name == "PINCP").lower(),
                     "is_ignore": "false", "is_row_identifier": "false", "number_of_missing_values": "0"}
                    for i, name in enumerate(ACS)]
        hub.files |= {path: arff, "/data/v1/download/1": arff} | {
            f"/api/v1/json/data/{page}43141": json.dumps(content).encode() for page, content in {
                "": {"data_set_description": about}, "features/": {"data_features": {"feature": features}},
                "qualities/": {"data_qualities": {"quality": [{"name": "NumberOfInstances", "value": "300"}]}}}.items()}
        return values

    def make(cls, seed=0):
        rng = np.random.default_rng(seed)
        return plays(rng) if cls is fl.Shakespeare else census(rng) if cls is fl.AcsIncome else images(cls, rng)

    return make


def as_bytes(x):
    return ((x + 1) * 127.5).round().to(torch.uint8).numpy()


@pytest.mark.parametrize("cls", [fl.FashionMNIST, fl.CIFAR10, fl.FEMNIST])
def test_a_backbone_gets_the_published_pixels(publish, cls):
    x = publish(cls)[0]
    task = cls().download()
    found = {image.tobytes() for image in task.backbone_inputs(task.load()).read(range(len(x)))}
    assert found == {image.repeat(3 // len(image), 0).transpose(1, 2, 0).tobytes() for image in x}


@pytest.mark.parametrize("cls", NAMED)
def test_nothing_downloads_unless_asked(hub, publish, cls, tmp_path):
    publish(cls)
    experiment = fl.Experiment(task=cls.name)
    for use in (experiment.forecast, experiment.task.load, lambda: fl.run(experiment, tmp_path / "run")):
        with pytest.raises(NotDownloaded, match=rf"about \d+ MB.*fl\.{cls.__name__}\(\)\.download\(\)"):
            use()
    assert "not been downloaded" in fl.check_part(cls, only=["json", "terms", "rounds"]).skipped["rounds"]
    assert "MB" in experiment.task._repr_html_() and cls.__name__ in experiment.to_python()
    download([], False)
    assert hub.requests == [] and list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("cls", NAMED)
def test_download_once_then_train_offline(hub, publish, cls, tmp_path):
    publish(cls)
    reports = []
    task = cls().download(lambda *report: reports.append((*report, [verb for verb, _ in hub.requests])))
    received = [report[1:] for report in reports if report[0] == "Downloading"]
    assert [done for done, *_ in received] == sorted(done for done, *_ in received) and received[-1][0] > 0
    if cls is not fl.AcsIncome:   # the exact size is reported before the first byte is requested
        total = sum(map(len, hub.files.values()))
        assert "GET" not in next(verbs for _, known, verbs in received if known == total)
        assert received[-1][:2] == (total, total)
    hub.requests.clear()
    shutil.rmtree(tmp_path / "hub", ignore_errors=True)
    net = fl.CharLSTM(hidden=4, layers=1) if cls is fl.Shakespeare else fl.Logistic()
    run = fl.run(fl.Experiment(task=task.download(), net=net, rounds=1), tmp_path / "run", progress=False)
    data = task.load()
    assert hub.requests == [] and len(run.clients) == (3 if cls.names_clients else 10)
    assert (run.predict(data.test_x) == data.test_y.numpy()).mean() == pytest.approx(run.history.accuracy.iloc[-1])


@pytest.mark.parametrize("seed, cls", [(0, fl.FashionMNIST), (1, fl.CIFAR10), (2, fl.CIFAR100)])
def test_images_labels_and_the_official_split_arrive_unchanged(publish, cls, seed, capsys):
    x, y = publish(cls, seed)
    data = cls().download().load()
    assert capsys.readouterr().err.startswith(f"Downloading {cls.title}: about ")
    assert np.array_equal(as_bytes(data.x), x[:70]) and np.array_equal(as_bytes(data.test_x), x[70:])
    assert [*data.y, *data.test_y] == y.tolist() and data.labels == tuple(NAMES)
    if cls is fl.CIFAR100:
        coarse = cls(classes="coarse").load()
        assert coarse.labels == ("big", "small") and coarse.y.tolist() == (y[:70] // 2).tolist()


@pytest.mark.parametrize("seed", range(3))
def test_femnist_keeps_each_image_with_its_writer(publish, seed):
    x, y, writers = publish(fl.FEMNIST, seed)
    origin = {image.tobytes(): i for i, image in enumerate(x)}
    everyone, two = fl.FEMNIST(writers=None).download(False).load(), fl.FEMNIST(writers=2).load()
    train, test, fewer = ([origin[image.tobytes()] for image in as_bytes(x)]
                          for x in (everyone.x, everyone.test_x, two.test_x))
    assert sorted(train + test) == list(range(90)) and everyone.y.tolist() == y[train].tolist()
    assert [everyone.client_names[client] for client in everyone.client] == [writers[i] for i in train]
    assert sorted(writers[i] for i in test) == ["f01"] * 3 + ["f07"] * 2 + ["f12"] * 4
    assert len(everyone.labels) == 62 and fewer == [i for i in test if writers[i] in two.client_names] != test


@pytest.mark.parametrize("seed, stride", [(0, 1), (1, 7), (2, 81)])
def test_shakespeare_tests_on_text_that_no_client_trains_on(publish, seed, stride):
    texts = publish(fl.Shakespeare, seed)
    data = fl.Shakespeare(stride=stride).download(False).load()
    train, test = (["".join(VOCABULARY[int(token)] for token in window)
                    for window in torch.cat([x, y[:, None]], 1).tolist()]
                   for x, y in ((data.x, data.y), (data.test_x, data.test_y)))
    assert data.client_names == ("LEAR", "NA", "007")
    for client, role in enumerate(data.client_names):
        starts = [texts[role].index(window) for window, of in zip(train, data.client, strict=True) if of == client]
        tested = [texts[role].index(window) for window in test if window in texts[role]]
        assert set(np.diff(starts)) == {stride} and max(starts) + 81 <= min(tested)


def test_acs_income_by_state(publish, refused):
    values = publish(fl.AcsIncome)
    data = fl.AcsIncome(threshold=30_000).download(False).load()
    assert data.client_names == ("CA", "TX", "PR") and not any(name.startswith("SEX") for name in data.features)
    y, group = torch.cat([data.y, data.test_y]), torch.cat([data.group, data.test_group])
    assert y[group == data.groups.index("Female")].sum() == ((values["PINCP"] > 30_000) & (values["SEX"] == 2)).sum()
    assert data.client.bincount().tolist() == [n - n // 5 for n in np.unique(values["ST"], return_counts=True)[1]]
    texas = fl.AcsIncome(states=["tx"], per_state=20).load()
    assert (texas.client_names, len(texas.y), len(texas.test_y), texas.features) == (("TX",), 16, 4, data.features)
    assert "SEX=2" in fl.AcsIncome(sensitive="race").load().features
    refused(lambda: fl.AcsIncome(states=["Texas"]), "states", "Texas", "two-letter")


@pytest.mark.parametrize("cls", [fl.CIFAR10, fl.AcsIncome])
@pytest.mark.parametrize("fault", ["hangs up", "unavailable", "corrupts"])
def test_a_failed_download_is_explained_and_can_be_repeated(hub, publish, refused, cls, fault):
    publish(cls)
    hub.fault = fault
    refused(lambda: cls().download(False), cls.title, "could not be downloaded", "Offline, copy", cls().path.name)
    assert not cls().available
    hub.fault = None
    assert len(cls().download(False).load().y)


@pytest.mark.parametrize("status", [429, 503])
def test_a_download_survives_a_busy_hub_at_any_request(hub, publish, status):
    publish(fl.CIFAR10)
    expected = fl.CIFAR10().download(False).load().y
    for number in range(1, len(hub.requests) + 1):
        hub.requests.clear()
        hub.busy = {number: status}
        assert fl.CIFAR10().download(False, force=True).load().y.equal(expected)
        assert not hub.busy


def test_cancelling_leaves_no_partial_dataset(publish, tmp_path):
    publish(fl.CIFAR10)
    for last in ("Downloading", "Preparing"):
        def cancel(stage, done, total, last=last):
            if stage == last and done:
                raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            fl.CIFAR10().download(cancel)
        assert list((tmp_path / "cache").iterdir()) == []


def test_damaged_files_and_folders_name_the_remedy(hub, publish, refused, monkeypatch, tmp_path, fill_memory):
    publish(fl.CIFAR10)
    task = fl.CIFAR10().download(False)
    content = bytearray(task.path.read_bytes())
    content[len(content) // 2] ^= 1
    task.path.write_bytes(content)
    refused(task.load, "is damaged", "download(force=True)")
    assert len(task.download(False, force=True).load().y) == 70
    fill_memory()
    refused(task.load, "of memory")
    hub.files = dict.fromkeys(hub.files, b"<html>Sign in</html>")
    with pytest.raises(DownloadError, match="not as expected.*not a valid Parquet file"):
        task.download(False, force=True)
    monkeypatch.setenv("FEDLAB_CACHE", str(task.path / "below a file"))
    with pytest.raises(DiskProblem, match="FEDLAB_CACHE"):
        task.download(False)


def test_the_command_downloads_and_lists(publish, refused, capsys):
    publish(fl.CIFAR10)
    refused(lambda: download(["cifar10", "imagenet"], False), "imagenet", "fashion_mnist")
    download(["CIFAR-10"], False)
    download([], False)
    assert capsys.readouterr().out.count(", downloaded") == 1 and fl.CIFAR10().available


def test_the_menu_asks_first_and_uses_the_dataset_afterwards(hub, publish):
    publish(fl.FEMNIST)
    form = form_of(show=("task",))
    field = form.field("task")
    field.control.value = "femnist"
    panel = field.download
    assert panel in field.box.children and "201 MB" in panel.children[0].children[0].value
    assert hub.requests == [] and form.settings.experiment.task == fl.Adult() and field.control.value == "femnist"
    for hub.fault in ("unavailable", None):
        panel.button.click()
        panel.thread.join()
        assert ("could not be downloaded" in panel.status.value) == bool(hub.fault)
    e = form.settings.experiment
    assert (e.task, e.partition, field.download) == (fl.FEMNIST(), fl.Natural(), None)
    field.control.value = "cifar10"
    field.control.value = "heart_disease"
    assert (form.settings.experiment.task, field.download) == (fl.HeartDisease(), None)
    field.control.value = "cifar10"
    form.settings.submit({"task": "parkinsons"})
    assert (field.control.value, field.download) == ("parkinsons", None)
    form.close()


def test_a_form_given_a_missing_dataset_offers_it_and_keeps_its_fields(publish):
    publish(fl.FEMNIST)
    form, changes = form_of(fl.Experiment(task=fl.FEMNIST(writers=2)), show=("task",)), []
    panel = form.field("task").download
    form.settings.observe(changes.append, "revision")
    panel.button.click()
    panel.thread.join()
    assert len(changes) == 1 and form.settings.experiment.task.writers == 2 and form.field("task").download is None
    form.close()
