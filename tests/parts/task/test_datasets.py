"""from_datasets: sample structures, DataLoaders, laziness and fingerprints."""

import random

import numpy as np
import pytest
import torch
from torch import nn
from torch.utils import data as td

import fedlab_widgets as fl
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.random.rng import seeded
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.parts.task import dataset_contents
from fedlab_widgets.runs.export import new_rows

X = torch.randn(40, 4, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0).long()
TENSORS = td.TensorDataset(X, Y)


class Samples(td.Dataset):
    def __init__(self, item=lambda i: (X[i], int(Y[i]))):
        self.item = item

    def __len__(self):
        return 40

    def __getitem__(self, i):
        return self.item(i)


class Text(nn.Module):
    def __init__(self):
        super().__init__()
        self.words = nn.Embedding(9, 2)

    def forward(self, input_ids, attention_mask):
        return {"logits": (self.words(input_ids) * attention_mask[..., None]).sum(1)}


def train(folder, task, **fields):
    fields = {"partition": fl.IID(clients=2), "rounds": 2} | fields
    return fl.run(fl.Experiment(task=task, **fields), out=folder / "run", progress=False)


@pytest.mark.slow
@pytest.mark.parametrize("item", [
    lambda i: (X[i], int(Y[i])), lambda i: (X[i].numpy(), Y[i:i + 1].float()), lambda i: (X[i], X[i, :2], Y[i]),
    lambda i: ((X[i], X[i]), Y[i]), lambda i: {"img": X[i], "label": Y[i]},
    lambda i: {"a": X[i], "b": X[i], "y": X[i, 0]}])
def test_batches_equal_a_dataloaders(item):
    x = fl.from_datasets(Samples(item), Samples(item)).load().x
    torch.testing.assert_close(x.as_batch(*x[:8].load()), next(iter(td.DataLoader(Samples(item), 8))))


def test_dataloader_settings_are_kept():
    def loader(indices, factor):
        return td.DataLoader(TENSORS, 4, sampler=td.SubsetRandomSampler(indices), drop_last=True, collate_fn=lambda b: (
            factor * torch.stack([x for x, _ in b]), torch.stack([y for _, y in b])))

    task = fl.from_datasets({"b": loader(range(30, 40), 2), "a": loader(range(5), 3)}, test=0, group=Y)
    data = task.load()
    assert (task.clients, task.batch_size, task.drop_last) == (("b", "a"), 4, True)
    assert torch.equal(torch.cat([data.x[at].load()[0] for at in data.x.batches()]), torch.cat([2 * X[30:], 3 * X[:5]]))
    assert torch.equal(data.group, data.y)
    with pytest.warns(match="WeightedRandomSampler are not kept"):
        fl.from_datasets(td.DataLoader(TENSORS, sampler=td.WeightedRandomSampler([1] * 40, 40)))


def test_tensor_datasets_give_tensors_and_every_client_keeps_samples():
    data = fl.from_datasets([td.Subset(TENSORS, [39]), td.Subset(TENSORS, range(30))], test=0.9).load()
    assert data.client.tolist() == [0, 1, 1, 1] and torch.equal(data.x[0], X[39])


@pytest.mark.slow
def test_augmentation_is_redrawn_and_reproducible(tmp_path):
    def draw():
        """Each generator changes a feature of its own."""
        return torch.tensor([float(torch.rand(())), np.random.rand(), random.random(), 0])

    def task():
        return fl.from_datasets(Samples(lambda i: (X[i] + draw(), Y[i])), TENSORS)

    x = task().load().x
    with seeded(0):
        assert (x.load()[0] != x.load()[0]).any(0).tolist() == [True, True, True, False]
    assert task() == task()
    assert train(tmp_path / "a", task()).history.loss.equals(train(tmp_path / "b", task()).history.loss)


@pytest.mark.slow
@pytest.mark.parametrize("limit", [0, 1000])
def test_edits_are_noticed(limit, monkeypatch):
    monkeypatch.setattr(dataset_contents, "SMALL_SAMPLES", limit)
    task = fl.from_datasets(samples := Samples(), test=0)
    assert task.refreshed() is task
    samples.item = lambda i: (X[i], 1 - Y[i])
    assert task.refreshed() != task and torch.equal(task.refreshed().load().y, 1 - Y)


@pytest.mark.slow
@pytest.mark.parametrize("make", [lambda **k: fl.from_datasets(Samples(), **k), lambda **k: fl.from_arrays(X, Y, **k)])
def test_restart(make, tmp_path):
    whole = train(tmp_path / "a", make(loss=nn.MultiMarginLoss()), rounds=3)
    path = train(tmp_path, make(loss=nn.MultiMarginLoss())).path
    user_objects._STORED.clear()
    assert len(fl.open_run(path).history) == 2 and fl.open_run(path).methods_text()
    for given in ({}, {"task": make(loss=nn.CrossEntropyLoss())}):
        with pytest.raises(fl.BadInput, match="task"):
            fl.open_run(path).resume(rounds=3, **given)
    resumed = fl.open_run(path).resume(rounds=3, task=make(loss=nn.MultiMarginLoss()))
    assert resumed.history.loss.equals(whole.history.loss)


@pytest.mark.slow
@pytest.mark.parametrize("net", [fl.Logistic(), nn.Linear(2, 2)], ids=["built-in", "own"])
def test_a_dataset_with_the_samples_of_an_earlier_one_is_read_itself(net, tmp_path):
    class Files(td.Dataset):
        def __init__(self, folder):
            self.folder = folder

        def __len__(self):
            return 20

        def __getitem__(self, i):
            return torch.tensor([float((self.folder / "value").read_text()), i]), i % 2

    def loss(folder):
        e = fl.Experiment(task=fl.from_datasets(Files(folder)), net=net, partition=fl.IID(clients=2), rounds=1)
        return fl.run(e, folder / f"run in {folder.name}", progress=False).history.loss.item()

    (old := tmp_path / "old").mkdir()
    (old / "value").write_text("1")
    assert loss(old) == loss(old.rename(tmp_path / "new"))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*Unused fields")
def test_hugging_face_text(tmp_path):
    datasets = pytest.importorskip("datasets")
    tokens = [[1 + i % 2] * (2 + i % 5) for i in range(40)]
    table = datasets.Dataset.from_dict({
        "text": ["a"] * 40, "idx": range(40), "input_ids": tokens, "attention_mask": [[1] * len(t) for t in tokens],
        "label": ["bad", "good"] * 20, "site": [*"uuvv"] * 10}).class_encode_column("label")
    with pytest.warns(match="padded"):
        task = fl.from_datasets(table, client="site")
    assert (task.labels, task.clients) == (("bad", "good"), ("u", "v"))
    run = train(tmp_path, task, net=Text, local=fl.SGD(lr=0.5, steps=10))
    assert run.predict(table.remove_columns("label")).tolist() == [0, 1] * 20
    if hasattr(torch.export.Dim, "AUTO"):
        batch = {"input_ids": [[2] * 9, [1] * 9], "attention_mask": [[1] * 9] * 2}
        assert new_rows.predict(batch, run.save_model(tmp_path / "model")).tolist() == [1, 0]


@pytest.mark.slow
def test_hugging_face_images_and_tables():
    from PIL import Image

    datasets = pytest.importorskip("datasets")
    images = datasets.Dataset.from_dict({"image": [Image.new("RGB", (5, 4), "white")] * 10, "label": [0, 1] * 5})
    assert torch.equal(fl.from_datasets(images).load().x.load()[0], torch.ones(8, 3, 4, 5))
    table = datasets.Dataset.from_dict({"a": [0.5] * 10, "b": range(10), "ill": ["no", "yes"] * 5})
    assert fl.from_datasets(table, target="ill").shape == (10, 2)


@pytest.mark.slow
def test_variable_length_tagging_ignores_padding(tmp_path):
    samples = Samples(lambda i: (torch.arange(1 + i % 8), torch.arange(1 + i % 8) % 3))
    with pytest.warns(match="padded"):
        task = fl.from_datasets(samples, class_axis=-1)
    assert train(tmp_path, task, net=lambda: nn.Embedding(8, 3), local=fl.SGD(lr=20, steps=20)).history.accuracy[1] == 1


@pytest.mark.slow
def test_large_targets_are_standardised(tmp_path):
    with pytest.warns(match="standardised"):
        task = fl.from_datasets(Samples(lambda i: (X[i], 3e5 + 1e5 * X[i, 0])))
    run = train(tmp_path, task, net=fl.Logistic(), local=fl.SGD(steps=40))
    assert np.allclose(run.predict(list(zip(X, Y, strict=True))), run.predict(X))
    assert np.allclose(run.predict(X), 3e5 + 1e5 * X[:, 0], atol=5000) and run.history.r2[1] > 0.99


@pytest.mark.slow
@pytest.mark.parametrize("name", ["noisy", "rotated", "distorted", "domains", "permuted_labels", "by_feature",
                                  "clustered", "dirichlet", "shards", "quantity"])
def test_partitions_treat_lazy_data_like_tensors(name):
    images, partition, key = X.view(40, 1, 2, 2), fl.catalogue("partition")[name](), seeds.keys(0, "partition", 0, 0)
    lazy, eager = (fl.from_datasets(given).load() for given in (Samples(lambda i: (images[i], Y[i])), (images, Y)))
    assert torch.equal(owner := partition.assign(lazy, key), partition.assign(eager, key))
    lazy, eager = (partition.seen(data, owner, key) for data in (lazy, eager))
    torch.testing.assert_close(lazy.x[5:20].load(), (eager.x[5:20], eager.y[5:20]))
    torch.testing.assert_close(lazy.test_x.load()[0], eager.test_x)


@pytest.mark.parametrize("data, options, message", [
    ({"a": TENSORS, "b": td.Subset(TENSORS, [])}, {}, "client 'b' is empty"), ([], {}, "empty"),
    ([[], TENSORS], {}, "client '0' is empty"), ({"train": TENSORS, "extra": TENSORS}, {}, "not clients"),
    (X, {}, "from_arrays"), (td.ChainDataset([]), {}, "stream"), (td.Subset(TENSORS, [40]), {}, "sample 40"),
    (Samples(lambda i: (object(), 1)), {}, "no numeric inputs"),
    (Samples(lambda i: {"a": X[i], "b": 1}), {}, "target"), (Samples(lambda i: (X[i], -1)), {}, "contain -1"),
    (Samples(lambda i: (X[i], np.nan)), {}, "NaN"), (Samples(lambda i: (X[i], 9999 * (i % 3))), {}, "regression"),
    (Samples(lambda i: (torch.zeros(1, i + 1), 0)), {}, "cannot be batched"),
    (TENSORS, {"test": (X[:, :3], Y)}, "test has inputs of shape"), ([(X, Y), (X, Y)], {}, "clients or sequences"),
    (TENSORS, {"group": Y, "test": TENSORS}, "test_group"), (TENSORS, {"validation": 1}, "validation")])
def test_bad_input(data, options, message):
    with pytest.raises(fl.BadInput, match=message):
        fl.from_datasets(data, **options)


@pytest.mark.slow
def test_text_columns_are_dropped_only_for_a_collator_that_rejects_them():
    data = pytest.importorskip("datasets").Dataset.from_dict({"text": ["a"] * 20, "ids": [[1, 2]] * 20,
                                                              "label": [0, 1] * 10})

    def numeric(samples):
        return {key: torch.tensor([sample[key] for sample in samples]) for key in samples[0]}

    def tokenising(samples):
        return numeric([{"ids": [len(sample["text"])], "label": sample["label"]} for sample in samples])

    assert [fl.from_datasets(data, collate_fn=collate).shape for collate in (numeric, tokenising)] == [(20, 2), (20, 1)]


SPELLINGS = ["Zürich", "Zu\u0308rich", " Zürich\u200b", "Bern", "Bern\u00a0"] * 8


@pytest.mark.parametrize("as_field", [False, True])
@pytest.mark.filterwarnings("ignore:.*Unused fields")
def test_groups_and_clients_that_look_identical_are_one(as_field):
    def made(names):
        data = Samples(lambda i: {"x": X[i], "label": int(Y[i]), "city": names[i]})
        return fl.from_datasets(data, group="city" if as_field else names, client="city" if as_field else names)

    task, tidy = made(SPELLINGS), made((["Zürich"] * 3 + ["Bern"] * 2) * 8)
    assert task.groups == task.clients == ("Bern", "Zürich")
    assert all(torch.equal(getattr(task.load(), name), getattr(tidy.load(), name)) for name in ("group", "client"))


@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
def test_test_groups_are_matched_to_training_groups_that_look_identical():
    task = fl.from_datasets(TENSORS, test=TENSORS, group=["Zürich", "Bern"] * 20, test_group=SPELLINGS)
    assert task.groups == ("Bern", "Zürich")


def test_names_of_datasets_are_cleaned_and_must_not_look_identical():
    assert fl.from_datasets({"Zu\u0308rich ": TENSORS, "Bern": TENSORS}).clients == ("Zürich", "Bern")
    with pytest.raises(fl.BadInput, match=r"'Bern' and 'Bern\\xa0' have names that look identical"):
        fl.from_datasets({"Basel": TENSORS, "Bern": TENSORS, "Bern\u00a0": TENSORS})
