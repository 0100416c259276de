"""`fedlab doctor --gpu` on the stand-in, with small workloads."""

import io

import pytest
import torch
from rich.console import Console
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli import gpu_check
from fedlab_widgets.cli.bench.gpu_workloads import CLASSES, WORKLOADS, Size, Workload

TINY = Size(clients=2, cohort=2, samples=10, test=10, side=8, width=2)
SOME = {"noisy": fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1,
                               local=fl.PrivateSGD(steps=1, noise_multiplier=1.0))}
pytestmark = pytest.mark.slow


def report(kind="cuda", some=SOME):
    """Whether all checks passed, and the last cell of each row."""
    page = io.StringIO()
    passed = gpu_check.report(Console(file=page), torch.device(kind, 0), some, TINY, TINY)
    print(page.getvalue())
    rows = [line.split("|")[1:-1] for line in page.getvalue().splitlines() if line.startswith("|")]
    return passed, [row[-1].strip() for row in rows if row[0].strip(" -")]


@pytest.fixture(autouse=True)
def no_deadline(monkeypatch):
    monkeypatch.setattr(gpu_check, "SECONDS", float("inf"))


def linear(size):
    return nn.Sequential(nn.Flatten(), nn.Linear(3 * size.side**2, CLASSES))


def test_a_sound_gpu_passes(gpu, monkeypatch):
    monkeypatch.setattr(gpu_check, "WORKLOADS", {"ResNet-18": Workload(linear)})
    monkeypatch.setattr(gpu_check, "ROUNDS", 1)
    monkeypatch.setattr(gpu_check, "transformer", lambda size: nn.EmbeddingBag(CLASSES, CLASSES))
    with gpu():
        assert report() == (True, ["ok"] * 7)


@pytest.mark.release
def test_a_gpu_with_erratic_products_fails_and_timing_ends_at_the_deadline(gpu, monkeypatch):
    calls = iter(range(10**9))
    monkeypatch.setattr(gpu_check, "WORKLOADS", {"ResNet-18": WORKLOADS["CNN with Dropout"]})
    monkeypatch.setattr(gpu_check, "SECONDS", 0)
    with gpu(after=lambda name, out: out.mul_(1.05 + next(calls) % 7 / 100) if name.endswith("mm") else out):
        passed, results = report()
    assert not passed and [result.split(":")[0] for result in results] == ["WRONG"] * 3 + ["skipped"] * 4


@pytest.mark.release
@pytest.mark.parametrize("kind", ["cuda", "mps"])
def test_the_whole_report(gpu, kind):
    with gpu(kind=kind):
        assert report(kind, None) == (True, ["ok"] * 28)
