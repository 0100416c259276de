"""Values that are "auto" follow the data, read as plain values, and keep their numbers in a saved spec."""

import json

import numpy as np
import pytest
import torch
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.parts.local import auto_rule


def arrays(samples=600, **options):
    x = np.random.default_rng(0).normal(size=(samples, 3))
    return fl.from_arrays(x, x[:, 0] > 0, **options)


@pytest.mark.parametrize(
    "local",
    [fl.SGD(lr=0.1), fl.Adam(), fl.AdamW(), fl.Adam().private(), fl.FedLC(), fl.HeadThenBody()],
    ids=repr,
)
def test_every_optimiser_gets_the_epochs_of_the_data(local):
    e = fl.Experiment(task=arrays(), local=local, distribute=fl.LocalLayers(layers=("@head",)))
    assert type(e.local.epochs) is int
    assert e.automatic.items() >= {"partition": fl.IID(), "local.epochs": 10, "local.batch": 32}.items()
    assert e.changed(task=arrays(2000)).local.optimiser_in_force.epochs == 5
    assert e.changed(**{"local.epochs": e.local.epochs}).changed(task=arrays(2000)).local.epochs == 10


def test_the_batch_size_and_the_clients_follow_data_loaders():
    loaders = [DataLoader(TensorDataset(torch.eye(20), torch.arange(20) % 2), batch_size=5)] * 2
    e = fl.Experiment(local=fl.Adam(), partition=fl.NoisyLabels()).changed(task=fl.from_datasets(loaders))
    assert e.automatic == {"partition.of": fl.Natural(), "local.lr": 1e-3, "local.epochs": 1, "local.batch": 5}


def test_a_saved_spec_keeps_its_numbers_until_the_data_change(monkeypatch):
    text = fl.Experiment(task=arrays()).to_json()
    monkeypatch.setattr(auto_rule, "STEPS", 28)  # as if a later release had another rule
    loaded = fl.Experiment.from_json(text)
    assert loaded.to_json() == text
    assert loaded.changed(rounds=50, seed=1).local.epochs == 10
    assert loaded.changed(task=arrays(2000)).local.epochs == 7


def test_numbers_that_were_edited_in_the_file_or_saved_without_auto_are_chosen(refused):
    spec = json.loads(fl.Experiment().to_json())
    spec["local"]["epochs"] = 3
    spec["partition"]["clients"] = 4
    e = fl.Experiment.from_json(json.dumps(spec)).changed(task=arrays())
    assert (e.local.epochs, e.partition.clients) == (3, 4)
    assert e.automatic == {"local.lr": 0.1, "local.batch": 32, "local.weight_decay": 0}
    refused(lambda: fl.Experiment.from_json(json.dumps(spec | {"auto": True})), "auto")
    del spec["auto"]
    assert fl.Experiment.from_json(json.dumps(spec)).automatic == {}


def test_a_chosen_value_is_printed_even_if_it_equals_the_automatic_one():
    e = fl.Experiment(partition=fl.ByGroup(), local=fl.SGD(epochs=1), method=fl.FedProx())
    names = {name: getattr(fl, name) for name in ("Experiment", "ByGroup", "SGD", "FedProx")}
    assert eval(repr(e), names) == e != fl.Experiment(method=fl.FedProx())


@pytest.mark.slow
def test_a_run_trains_with_the_automatic_values_and_shows_them(tmp_path):
    e = fl.Experiment(task=arrays(), rounds=1)
    run = fl.open_run(fl.run(e, tmp_path / "automatic", progress=False).path)
    chosen = fl.run(e.changed(partition=fl.IID(), local=fl.SGD(epochs=10)), tmp_path / "chosen", progress=False)
    assert run.tensor("model").equal(chosen.tensor("model"))
    assert "local.epochs = 10" in run._repr_html_()


def test_client_data_are_the_samples_of_that_client(refused):
    x = torch.arange(90.0)[:, None] / 90
    owner = torch.arange(90) % 3
    task = fl.from_arrays(x, torch.arange(90) % 2, client=owner, test=(x[:10] + 2, torch.arange(10) % 2))
    e = fl.Experiment(task=task)
    train, labels = e.client_data(1)
    validation, _ = e.client_data(1, "validation")
    assert (len(train), len(validation)) == (24, 6)
    assert torch.cat([train, validation]).sort(0).values.equal(x[owner == 1])
    assert labels.equal((train[:, 0] * 90).round().long() % 2)
    refused(lambda: e.client_data(3), "client", "3")
    refused(lambda: e.client_data(0, "test"), "split", "test")


def test_client_data_takes_a_name():
    e = fl.Experiment(task=arrays(client=["bergen", "oslo", "oslo"] * 200))
    assert e.client_data("oslo")[0].equal(e.client_data(1)[0])
