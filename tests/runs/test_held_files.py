"""Windows refuses to open or replace a file that another program holds. `.ci/wine` tests the real calls."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core import files
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.runs.preparation import reopened
from fedlab_widgets.runs.store import run_folder


@pytest.fixture
def hold(monkeypatch):
    """hold(name, times): so many attempts to open or replace that file fail. Returns the refusals still to come."""
    def start(name, times):
        left = [*range(times)]

        def check(path):
            if Path(path).name == name and left:
                left.pop()
                raise PermissionError(13, "Access is denied", str(path))

        monkeypatch.setattr(files, "os", SimpleNamespace(
            name="nt", fsync=os.fsync, replace=lambda draft, path: check(path) or os.replace(draft, path),
            open=lambda path, *how: check(path) or os.open(path, *how)))
        monkeypatch.setattr(Path, "open", lambda path, *a, plain=Path.open, **k: check(path) or plain(path, *a, **k))
        return left
    return start


@pytest.mark.slow
@pytest.mark.parametrize("name", ["events.jsonl", "snapshot.safetensors", "snapshot.safetensors.part", "spec.json"])
def test_a_resume_waits_for_its_files(half, whole, hold, same_bits, name):
    left = hold(name, 2)
    assert fl.open_run(half).resume(progress=False).status == "finished" and not left and same_bits(half, whole.path)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["events.jsonl", "snapshot.safetensors", "best.safetensors"])
def test_what_a_run_must_write_gets_more_patience(six_rounds, tmp_path, hold, monkeypatch, name):
    monkeypatch.setattr(files, "PATIENCE", 0.0)
    steps = fl.steps(six_rounds.changed(**{"evaluate.keep_best": True}), tmp_path / "run")
    left = hold(name, 2)
    assert len(list(steps)) == 6 and not left and fl.open_run(tmp_path / "run").status == "finished"


def test_only_an_optional_checkpoint_is_skipped(half, hold, monkeypatch):
    folder = run_folder.RunFolder(half)
    plan, state, _ = reopened(folder, folder.events())
    before = sorted(half.iterdir())
    monkeypatch.setattr(files, "PATIENCE", 0.0)
    monkeypatch.setattr(run_folder, "HELD", 0.0)
    hold("snapshot.safetensors", 2)
    assert folder.keep(state, plan.world.layout, optional=True) is False and sorted(half.iterdir()) == before
    with pytest.raises(DiskProblem):
        folder.keep(state, plan.world.layout)
    assert folder.keep(state, plan.world.layout, optional=True) is True
