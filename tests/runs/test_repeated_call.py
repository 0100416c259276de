"""`fl.run` with the `out` of the same run continues or returns it, and refuses any other."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.runs import progress
from fedlab_widgets.runs.store.run_folder import EVENTS, VALUES

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = torch.randn(60, 3, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0).long()
SETTINGS = {"weight": 1.0}


class Points(torch.utils.data.Dataset):
    def __init__(self, x, generator=None):
        self.x, self.generator = x, generator

    def __len__(self):
        return len(self.x)

    def __getitem__(self, i):
        noise = 0 if self.generator is None else torch.rand(3, generator=self.generator)
        return self.x[i] + noise, int(Y[i])


class Weighted(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader, lambda x, y: SETTINGS["weight"] * F.cross_entropy(model(x), y))


class Scaled(nn.Linear):
    def forward(self, x):
        return SETTINGS["weight"] * super().forward(x)


def module(seed=0):
    with torch.random.fork_rng():
        torch.manual_seed(seed)
        return nn.Linear(3, 2)


def experiment(**changes):
    e = fl.Experiment(task=fl.from_arrays(X, Y), net=module(), partition=fl.IID(clients=2), rounds=3)
    return e.changed(local=fl.SGD(lr=0.1, steps=2)).changed(**changes)


def run(e, out, **options):
    return fl.run(e, out, **{"progress": False} | options)


def halfway(e, out, **options):
    return run(e, out, on_round=lambda result: result.round == 1, **options)


def files(folder):
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}


@pytest.mark.parametrize(
    ("changes", "seeds"),
    [(dict, 1), (dict, 2), (lambda: {"task": fl.from_datasets(Points(X)), "method": Weighted()}, 1)],
    ids=["arrays", "seeds", "own code"],
)
def test_the_same_call_finishes_the_run_and_then_returns_it(tmp_path, changes, seeds):
    out, trained = tmp_path / "run", []
    whole = run(experiment(**changes()), tmp_path / "whole", seeds=seeds)
    assert len(halfway(experiment(**changes()), out, seeds=seeds).history) == 1
    resumed = run(experiment(**changes()), out, seeds=seeds, on_round=lambda result: trained.append(result.round))
    assert trained == [2, 3] * seeds
    for ours, expected in zip([resumed, *resumed.replicates], [whole, *whole.replicates], strict=True):
        assert torch.equal(ours.model().weight, expected.model().weight)
    before = files(out)
    again = run(experiment(**changes()), out, seeds=seeds)
    assert files(out) == before and torch.equal(again.model().weight, whole.model().weight)


@pytest.mark.parametrize("local", [fl.SGD(steps=2), fl.SGD(steps=2).private(noise_multiplier=2.0)], ids=["", "private"])
def test_a_run_that_was_extended_is_accepted(tmp_path, refused, local):
    e = experiment(local=local)
    run(e, tmp_path / "run").resume(rounds=6, progress=False, on_round=lambda result: result.round == 4)
    assert len(run(e, tmp_path / "run").history) == 6
    refused(lambda: run(e.changed(rounds=4), tmp_path / "run"), "rounds = 6", "rounds = 4")


OTHER = {
    "lr = 0.2": lambda: {"lr": 0.2},
    "seed = 1": lambda: {"seed": 1},
    "rounds = 2": lambda: {"rounds": 2},
    "task": lambda: {"task": fl.from_arrays(X + (torch.arange(60) == 17)[:, None], Y)},
    "manual_seed": lambda: {"net": module(1)},
    "net": lambda: {"net": nn.Sequential(module())},
}


def test_another_experiment_is_refused_with_its_difference(tmp_path, refused):
    out = run(experiment(), tmp_path / "run").path
    before = files(out)
    for named, changes in OTHER.items():
        refused(lambda changes=changes: run(experiment(**changes()), out), named)
    refused(lambda: run(experiment(), out, seeds=2), "seeds = 1")
    refused(lambda: run(experiment(), fl.open_run(out).branch(1, out=tmp_path / "b", progress=False).path), "branch")
    assert files(out) == before


def test_an_edited_variable_or_sample_is_refused(tmp_path, refused, monkeypatch):
    def e(x=X):
        return experiment(task=fl.from_datasets(Points(x)), method=Weighted())

    out = run(e(), tmp_path / "run").path
    refused(lambda: run(e(X + (torch.arange(60) == 17)[:, None]), out), "other samples")
    with monkeypatch.context() as patch:
        patch.setitem(SETTINGS, "weight", 2.0)
        refused(lambda: run(e(), out), "SETTINGS")
    (out / VALUES).unlink()
    refused(lambda: run(e(), out), "no record")


def test_a_variable_of_the_model_is_named_instead_of_its_weights(tmp_path, refused, monkeypatch):
    def e():
        with torch.random.fork_rng():
            torch.manual_seed(0)
            return experiment(net=Scaled(3, 2))

    out = run(e(), tmp_path / "run").path
    monkeypatch.setitem(SETTINGS, "weight", 2.0)
    assert "manual_seed" not in refused(lambda: run(e(), out), "SETTINGS")


def test_code_that_reads_the_environment_is_refused(tmp_path, refused, monkeypatch):
    def train(model, loader, client):
        model.bias.data += float(os.environ["STEP"])

    monkeypatch.setenv("STEP", "1")
    out = run(experiment(local=train), tmp_path / "run").path
    monkeypatch.setenv("STEP", "2")
    refused(lambda: run(experiment(local=train), out), "environ")


def test_samples_that_cannot_be_compared_are_refused(tmp_path, refused):
    def e():
        return experiment(task=fl.from_datasets(Points(X, torch.Generator().manual_seed(0))))

    halfway(e(), tmp_path / "run")
    refused(lambda: run(e(), tmp_path / "run"), "other data")


def test_a_run_without_events_begins_again(tmp_path):
    out = halfway(experiment(method=Weighted()), tmp_path / "run").path
    for name in (EVENTS, VALUES, "snapshot.safetensors"):
        (out / name).unlink()
    assert [len(run(experiment(method=Weighted()), out).history) for _ in range(2)] == [3, 3]


def test_a_log_gets_lines_of_progress_and_says_what_the_call_did(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(progress, "LOG_SECONDS", 0)
    monkeypatch.delitem(sys.modules, "ipykernel", raising=False)
    halfway(experiment(), tmp_path / "run")
    assert not capsys.readouterr().err
    lines = []
    for _ in range(2):
        fl.run(experiment(), tmp_path / "run")
        lines.append(capsys.readouterr().err.splitlines())
    assert [len(each) for each in lines] == [3, 1] and "2/3" in lines[0][1] and lines[0][0] != lines[1][0]


SCRIPT = """
import os, sys, torch, fedlab_widgets as fl
from torch import nn

DECAY = {"rate": 0.01}
torch.manual_seed(0)
x = torch.randn(60, 3)

class Decaying(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader, lambda x, y: nn.functional.cross_entropy(model(x), y)
                 + DECAY["rate"] * model.weight.square().sum())

e = fl.Experiment(task=fl.from_arrays(x, (x[:, 0] > 0).long()), net=nn.Linear(3, 2), partition=fl.IID(clients=2),
                  local=fl.SGD(steps=2), rounds=3).changed(method=Decaying())
run = fl.run(e, "run", on_round=lambda result: result.round == int(sys.argv[1]) and os._exit(9))
print(len(run.history), run.model().weight.shape[0])
"""


@pytest.mark.slow
def test_a_requeued_script_continues(tmp_path):
    Path(tmp_path, "job.py").write_text(SCRIPT)
    jobs = [
        subprocess.run([sys.executable, "job.py", killed], cwd=tmp_path, capture_output=True, text=True)
        for killed in "20"
    ]
    assert [(job.returncode, job.stdout) for job in jobs] == [(9, ""), (0, "3 2\n")], jobs[-1].stderr
