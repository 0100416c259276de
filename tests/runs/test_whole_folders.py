"""A folder appears whole or not at all, wherever it is made and whenever its process dies."""

import os
import shutil
import sys
from contextlib import contextmanager
from pathlib import Path

import numpy as np
import psutil
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core import files
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.runs.store import folder_lock, run_folder
from fedlab_widgets.runs.store.folder_lock import new_folder
from fedlab_widgets.runs.store.run_list import find

pytestmark = pytest.mark.slow

X = np.random.default_rng(0).normal(size=(40, 3)).astype("float32")


@pytest.fixture(scope="module")
def parent(tmp_path_factory):
    e = fl.Experiment(task=fl.from_arrays(X, X[:, 0] > 0), partition=fl.IID(clients=2), net=torch.nn.Linear(3, 2),
                      rounds=2, evaluate=fl.Evaluation(keep_best=True))
    return fl.run(e, tmp_path_factory.mktemp("parent") / "run", progress=False)


STARTS = {
    "run": lambda parent, out: fl.run(parent.experiment, out, by="Ada"),
    "seeds": lambda parent, out: fl.run(parent.experiment, out, seeds=2, workers=1),
    "steps": lambda parent, out: list(fl.steps(parent.experiment, out)),
    "branch": lambda parent, out: parent.branch(round=1, attack=fl.SignFlip(malicious=(1,)), out=out)}


@contextmanager
def copies_at_each_rename(root, monkeypatch):
    """What a kill before or after each rename would leave of a folder, until `out` is there in it."""
    copies = []

    def copy():
        copies.append(shutil.copytree(root, root.with_name(f"kill-{len(copies)}")))

    def replace(draft, path, real=os.replace):
        copy()
        real(draft, path)
        if Path(path).name == "out":
            copy()
            patch.undo()

    with monkeypatch.context() as patch:
        patch.setattr(os, "replace", replace)
        yield copies


def results(run):
    return [(len(each.branch_points), each.history.loss.tolist()) for each in (run, *run.replicates)]


@pytest.mark.skipif(sys.platform == "win32", reason="a held lock cannot be copied")
@pytest.mark.parametrize("start", STARTS.values(), ids=STARTS)
def test_after_a_kill_the_folder_is_absent_or_resumes(start, parent, tmp_path, monkeypatch):
    with copies_at_each_rename(tmp_path / "root", monkeypatch) as copies:
        start(parent, tmp_path / "root/out")
    *before, after = copies
    assert len(before) >= 3 and all(not (root / "out").exists() and not find(root) for root in before)
    wanted = results(fl.open_run(tmp_path / "root/out"))
    assert results(fl.open_run(after / "out").resume(net=torch.nn.Linear(3, 2), workers=1)) == wanted
    assert len(os.listdir(before[-1])) == 2   # the draft and its lock
    start(parent, before[-1] / "out")
    assert results(fl.open_run(before[-1] / "out")) == wanted and os.listdir(before[-1]) == ["out"]


def touch(draft):
    (draft / "file").touch()


def test_a_draft_in_use_is_not_cleaned_up(tmp_path):
    new_folder(tmp_path / "a", fill=lambda draft: (touch(draft), new_folder(tmp_path / "b", fill=touch)))
    assert sorted(path.relative_to(tmp_path).as_posix() for path in tmp_path.rglob("*")) == [
        "a", "a/file", "b", "b/file"]


@pytest.mark.parametrize("out", ["empty", ".", "..", "link", "dangling", "/"])
def test_nothing_is_replaced_but_anything_may_be_the_parent(out, tmp_path, monkeypatch):
    (here := tmp_path / "here").mkdir()
    monkeypatch.chdir(here)
    Path("empty").mkdir()
    Path("link").symlink_to("empty")
    Path("dangling").symlink_to("nowhere")
    with pytest.raises(fl.BadInput):
        new_folder(Path(out), fill=touch)
    assert sorted(os.listdir()) == ["dangling", "empty", "link"] and not os.listdir("empty")
    if out not in ("dangling", "/"):
        drafts = []
        assert new_folder(Path(out, "run"), fill=lambda draft: drafts.append(draft) or touch(draft)) == Path(out, "run")
        assert drafts[0].parent == Path(out) and os.listdir(Path(out, "run")) == ["file"]   # on one file system


def test_an_empty_folder_that_appears_meanwhile_is_left_alone(tmp_path):
    def fill(draft):
        touch(draft)
        (tmp_path / "run").mkdir()

    assert new_folder(tmp_path / "run", True, fill).name == "run-2" and not os.listdir(tmp_path / "run")


def test_no_file_of_a_draft_is_open_when_it_is_renamed(parent, tmp_path, monkeypatch):
    """Windows would refuse."""
    def rename(draft, path):
        held.append([file.path for file in psutil.Process().open_files() if Path(file.path).is_relative_to(draft)])
        files.put_in_place(draft, path)

    held = []
    monkeypatch.setattr(folder_lock, "put_in_place", rename)
    STARTS["branch"](parent, tmp_path / "out")
    assert held == [[]]


@pytest.mark.parametrize("start", ["seeds", "branch"])
def test_a_full_disk_leaves_nothing(start, parent, tmp_path, monkeypatch):
    def write(path, content):
        if path.parent.name == "seed-1" or path.name == "snapshot.safetensors":
            raise OSError(28, "No space left on device")
        files.write_whole(path, content)

    monkeypatch.setattr(run_folder, "write_whole", write)
    with pytest.raises(DiskProblem) as caught:
        STARTS[start](parent, tmp_path / "out")
    assert not os.listdir(tmp_path) and ".draft" not in str(caught.value)
