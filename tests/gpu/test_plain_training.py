"""Training in plain PyTorch on a GPU: batches are read ahead, and the host does not wait for each client."""

import os
import random
import threading
import traceback

import numpy as np
import psutil
import pytest
import torch
from torch import nn
from torch.utils.data import DataLoader, Dataset

import fedlab_widgets as fl
from fedlab_widgets.core.data import read_ahead
from fedlab_widgets.core.random.rng import seeded
from fedlab_widgets.core.types import never
from fedlab_widgets.core.user_code.module_copy import copy_module, first_changed
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.parts.local.client_batches import ClientBatches

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:my data")]


def dataset(log=None, **attributes):
    class Augmented(Dataset):
        """A local class, like one of a notebook: it cannot be imported by name."""

        broken = False

        def __len__(self):
            return 64

        def __getitem__(self, i):
            if self.broken:
                raise KeyError(i)
            if log:
                (log / str(os.getpid())).touch()
            return torch.tensor([i % 2, torch.rand(()), np.random.rand(), random.random()]), i % 2

    data = Augmented()
    vars(data).update(attributes)
    return data


def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), 0.1, 0.9)
    for x, y in loader:
        optimiser.zero_grad()
        loss = nn.functional.cross_entropy(model(x * np.random.rand() * random.random() * torch.rand(()).item()), y)
        loss.backward()
        optimiser.step()
    return {"loss": loss}


def experiment(data, workers=0, clients=2, **fields):
    return fl.Experiment(task=fl.from_datasets(DataLoader(data, 8, num_workers=workers)), rounds=2,
                         partition=fl.IID(clients=clients), **{"local": train} | fields)


def results(run):
    return run.tensor("model").tolist(), [(row["loss"], row["train_loss"]) for row in run.rows]


@pytest.mark.release
def test_workers_read_ahead_and_change_no_result(gpu, tmp_path):
    (log := tmp_path / "log").mkdir()
    data = dataset(log)
    with gpu():
        alone = results(fl.run(experiment(data), tmp_path / "alone", device="cuda", progress=False))
        threads = set(threading.enumerate())
        helped = results(fl.run(experiment(data, 2), tmp_path / "helped", device="cuda", progress=False))
    readers = {int(file.name) for file in log.iterdir()} - {os.getpid()}
    assert helped == alone and readers
    assert not any(map(psutil.pid_exists, readers))
    for thread in set(threading.enumerate()) - threads:
        thread.join(20)
        assert not thread.is_alive()


@pytest.mark.release
def test_a_stopped_run_ends_its_workers_and_resumes_without_them(gpu, tmp_path):
    data = dataset(log := tmp_path / "log")

    def readers():
        return {int(file.name) for file in log.iterdir()} - {os.getpid()}

    log.mkdir()
    with gpu():
        whole = fl.run(experiment(data), tmp_path / "whole", device="cuda", progress=False)
        run = fl.run(experiment(data, 1), tmp_path / "stopped", device="cuda", progress=False,
                     stop=lambda: bool(readers()))
        assert not run.rows and readers() and not any(map(psutil.pid_exists, readers()))
        assert results(run.resume(task=experiment(data).task, progress=False)) == results(whole)


@pytest.mark.release
def test_an_error_in_a_worker_has_the_datasets_traceback(gpu):
    data = dataset()
    with gpu():
        x = fl.from_datasets(data).load().x.to("cuda:0")
        data.broken = True
        with read_ahead.loader_workers(x, 1), pytest.raises(KeyError) as caught:
            list(read_ahead.read_ahead(x, torch.arange(16).split(2), range(8), False))
    assert traceback.extract_tb(caught.tb)[-1].name == "__getitem__"
    assert not read_ahead._POOLS


def test_a_dataset_that_cannot_be_sent_is_read_here(gpu):
    with gpu():
        x = fl.from_datasets(dataset(lock=threading.Lock())).load().x.to("cuda:0")
        arguments = x, torch.arange(16).split(4), range(4), False
        expected = [inputs.tolist() for inputs, _ in read_ahead.read_ahead(*arguments)]
        with read_ahead.loader_workers(x, 2), pytest.warns(UserWarning, match="num_workers") as warned:
            assert [inputs.tolist() for inputs, _ in read_ahead.read_ahead(*arguments)] == expected
    assert len(warned) == 1


def two_epochs(world):
    with seeded(5, world.device):
        batches = ClientBatches(world, 0, world.keys("training", 1, 0), 8, None, never)
        return torch.cat([x.cpu() for _ in range(2) for _, x, _ in batches])


def test_runs_on_a_gpu_seed_each_batch(gpu):
    e = experiment(dataset())
    on_cpu = two_epochs(world_of(e, torch.device("cpu")))
    with gpu():
        world = world_of(e, torch.device("cuda", 0))
        new, again = two_epochs(world), two_epochs(world)
    assert torch.equal(new, again)
    assert torch.equal(new[:, 0], on_cpu[:, 0]) and not torch.equal(new, on_cpu)
    assert new[:, 1:].unique().numel() == new[:, 1:].numel()


@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_batches_are_uploaded_in_the_runs_type(gpu, kind):
    samples = [(torch.full((2,), i, dtype=torch.float64), i % 2) for i in range(10)]
    with gpu(kind=kind) as card:
        inputs = fl.from_datasets(samples, test=0).load().x.to(f"{kind}:0", torch.float32)
        card.counts.clear()
        x, _ = inputs[torch.tensor([3, 1])].load()
        assert (card.counts["uploads"], card.counts["waits"]) == (2, 0 if kind == "cuda" else 2)
        assert (x.device.type, x.dtype, x.tolist()) == (kind, torch.float32, [[3, 3], [1, 1]])


@pytest.mark.release
@pytest.mark.parametrize("local", [train, fl.SGD(momentum=0.9)], ids=["function", "sgd"])
def test_waits_do_not_grow_with_the_clients(gpu, local):
    def waits(clients):
        with gpu() as card:
            e = experiment(dataset(), clients=clients, local=local)
            marks = [card.counts["waits"] for event in fl.stream(e, device="cuda")
                     if type(event).__name__ == "RoundEnded"]
        return marks[1] - marks[0]

    assert waits(6) == waits(2) <= 30


def test_changed_tensors_are_found_with_one_wait(gpu):
    with gpu() as card:
        before = {name: torch.zeros(3, device="cuda") for name in "abc"}
        assert first_changed(before, {name: tensor.clone() for name, tensor in before.items()}) == ""
        assert card.counts["waits"] == 1
        assert first_changed(before, before | {"b": before["b"] + 1}) == "b"
        assert first_changed(before, before | {"c": before["c"][:1]}) == "c"


def test_recurrent_weights_are_compacted_once_per_copy(monkeypatch):
    trained, frozen, compacted = nn.LSTM(2, 3), nn.LSTM(2, 3).requires_grad_(False), []
    monkeypatch.setattr(nn.LSTM, "flatten_parameters", lambda layer: compacted.append(layer))
    copies = [copy_module(layer, share_frozen=True) for layer in (trained, frozen)]
    for copy in copies * 2:
        copy(torch.zeros(4, 1, 2))
        assert [*map(id, copy._flat_weights)] == [*map(id, copy.parameters())]
    assert compacted == copies[:1]
