"""A round with secret noise is committed once, wherever its writer is interrupted."""

import errno
import os
import shutil
from contextlib import suppress

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded
from fedlab_widgets.runs.store.run_folder import BEST, EVENTS, SNAPSHOT, RunFolder

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = torch.randn(60, 3, generator=torch.Generator().manual_seed(0))
PRIVATE = fl.Experiment(
    task=fl.from_arrays(X, (X[:, 0] > 0).long()),
    net=fl.Logistic(),
    partition=fl.IID(clients=2),
    local=fl.SGD(steps=1, batch=8).private(noise_multiplier=2.0),
    evaluate=fl.Evaluation(monitor="loss", keep_best=True),
    rounds=3,
)


def at_each_write(monkeypatch, call):
    """Call a function before and after each step that changes a run's files."""

    def around(function):
        def wrapped(*arguments):
            call()
            function(*arguments)
            call()

        return wrapped

    monkeypatch.setattr(os, "replace", around(os.replace))
    monkeypatch.setattr(RunFolder, "record", around(RunFolder.record))


def rounds_of(kind, run):
    return [event.round for event in run.events if isinstance(event, kind)]


def assert_resumes(path, whole):
    """What was visible is kept, each round is released once, and the model is never ahead of its epsilon."""
    before = fl.open_run(path)
    checkpoint = RunFolder(path).checkpoint_round() if (path / SNAPSHOT).exists() else 0
    assert rounds_of(RoundEnded, before) == [*range(1, checkpoint + 1)]
    seen = [*before.events]
    run = before.resume(progress=False)
    assert run.status == "finished" and run.events[: len(seen)] == seen
    assert all(rounds_of(kind, run) == rounds_of(kind, whole) for kind in (RoundEnded, Evaluated))
    assert run.history.epsilon.tolist() == whole.history.epsilon.tolist()
    assert (path / EVENTS).read_text().count("\n") == len(run.events)
    assert RunFolder(path).checkpoint_round(BEST) == 1 + run.history.loss.argmin()


def test_a_kill_at_every_step_loses_nothing(tmp_path, monkeypatch):
    out, copies = tmp_path / "run", {}

    def copy():
        files = tuple((file.name, file.read_bytes()) for file in sorted(out.glob("[!.]*")))
        if files and files not in copies:
            copies[files] = shutil.copytree(out, tmp_path / str(len(copies)))

    with monkeypatch.context() as patch:
        at_each_write(patch, copy)
        whole = fl.run(PRIVATE.changed(rounds=2), out, progress=False)
    assert len(copies) > 12
    for path in copies.values():
        assert_resumes(path, whole)


@pytest.mark.slow
@pytest.mark.parametrize("error", [KeyboardInterrupt(), OSError(errno.ENOSPC, "No space left on device")], ids=repr)
def test_an_error_at_every_step_loses_nothing(tmp_path, monkeypatch, error):
    whole = fl.run(PRIVATE, tmp_path / "whole", progress=False)
    for step in range(100):
        out, calls, shown = tmp_path / str(step), iter(range(1000)), []

        def fail(out=out, calls=calls, step=step):
            if (out / EVENTS).exists() and next(calls) == step:
                raise error

        with monkeypatch.context() as patch, suppress(type(error)):
            at_each_write(patch, fail)
            fl.run(PRIVATE, out, progress=False, on_round=lambda result, shown=shown: shown.append(result.round))
            break
        assert set(shown) <= set(rounds_of(RoundEnded, fl.open_run(out)))
        assert_resumes(out, whole)
    assert 20 < step < 99


def test_a_finished_run_keeps_no_key_to_correlated_noise(tmp_path):
    e = PRIVATE.changed(local=fl.SGD(steps=1), privatise=fl.CorrelatedNoise())
    name, seen = "memory/privatise/shared/key", []
    run = fl.run(e, tmp_path / "run", progress=False, on_round=seen.append, stop=lambda: bool(seen))
    assert run.tensor(name).any()
    run = run.resume(progress=False)
    assert not run.tensor(name).any() and not RunFolder(run.path).tensor(name, checkpoint=BEST).any()
    assert len(run.history) == 3


@pytest.mark.slow
def test_a_run_that_cannot_continue_does_not_block_its_sweep(tmp_path):
    def sweep(rates):
        return fl.sweep(PRIVATE, {"lr": rates}, seeds=1, out=tmp_path / "sweep", progress=False)

    sweep([0.1])
    (first,) = (spec.parent for spec in (tmp_path / "sweep").rglob("spec.json"))
    (first / SNAPSHOT).unlink()
    (first / EVENTS).write_text("".join((first / EVENTS).read_text().splitlines(keepends=True)[:-1]))
    with pytest.raises(fl.BadInput, match="round 3"):
        sweep([0.1, 0.2])
    statuses = [fl.open_run(spec.parent).status for spec in (tmp_path / "sweep").rglob("spec.json")]
    assert len(statuses) == 2 and statuses.count("finished") == 1
