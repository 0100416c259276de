"""FEDLAB_ROUNDS ends every run early, whoever begins it."""

import asyncio

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.quick_try import cut


@pytest.fixture
def quick(monkeypatch):
    monkeypatch.setenv("FEDLAB_ROUNDS", "2")
    return fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=9)


@pytest.mark.slow
def test_every_run_is_cut(quick, tmp_path):
    run = fl.run(quick, out=tmp_path / "run", progress=False)
    assert (run.status, len(run.history), run.experiment.rounds) == ("finished", 2, 2)
    assert sum(type(event).__name__ == "RoundEnded" for event in fl.stream(quick)) == 2
    found = fl.sweep(quick, {"rounds": [1, 5]}, seeds=1, out=tmp_path / "sweep", progress=False)
    assert found.data["round"].tolist() == [1, 2]
    lab = fl.Lab(quick, out=tmp_path / "lab")
    lab.start()
    assert len(asyncio.run(lab.wait(60)).history) == 2
    lab.retire()


def test_what_is_set(quick, monkeypatch, refused):
    assert cut(quick.changed(rounds=1)).rounds == 1
    monkeypatch.setenv("FEDLAB_ROUNDS", "")
    assert cut(quick) is quick
    for wrong in ("0", "two", "1.5"):
        monkeypatch.setenv("FEDLAB_ROUNDS", wrong)
        refused(lambda: fl.run(quick), "FEDLAB_ROUNDS", wrong, "an integer of at least 1")


def test_a_branch_begins_early_enough(monkeypatch, tmp_path):
    monkeypatch.setenv("FEDLAB_ROUNDS", "2")
    run = fl.run(fl.Experiment(task="digits", partition=fl.IID(clients=3), rounds=20), out=tmp_path / "run")
    branch = run.branch(round=10, aggregate=fl.Median(), out=tmp_path / "branch")
    assert [point.round for point in branch.branch_points] == [1] and len(branch.history) == 2
