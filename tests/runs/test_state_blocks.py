"""Large client state is saved in blocks, of which a checkpoint writes only those that have changed."""

import shutil

import pytest
import torch
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core import client_table
from fedlab_widgets.core.user_code import client_state
from fedlab_widgets.runs.store import state_blocks
from fedlab_widgets.runs.store.run_folder import BEST, EVENTS, SNAPSHOT, RunFolder

from .test_commit import assert_resumes, at_each_write

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = torch.randn(240, 3, generator=torch.Generator().manual_seed(0))
RESIDUALS = "memory/encode/own/residual/rows"
PLAIN = fl.Experiment(
    task=fl.from_arrays(X, (X[:, 0] > 0).long()),
    net=fl.Logistic(),
    partition=fl.IID(clients=12),
    clients_per_round=2,
    local=fl.SGD(steps=1, batch=8),
    encode=fl.TopK(0.25),
    rounds=8,
)
PRIVATE = PLAIN.changed(local=PLAIN.local.private(noise_multiplier=2.0))


def use_blocks(monkeypatch, size):
    monkeypatch.setattr(state_blocks, "SMALL", 0)
    monkeypatch.setattr(client_table, "BLOCK", size)
    monkeypatch.setattr(client_state, "BLOCK", size)


def contents(run):
    return {name: run.tensor(name) for name in run.tensors().index}


def remembering(model, loader, client):
    client.state["losses"] = [*client.state.get("losses", []), *[client.round] * 9 * client.id]
    fl.SGD().minimise(model, loader, lambda x, y: F.cross_entropy(model(x), y))


@pytest.mark.parametrize("size", [1, 500])
@pytest.mark.parametrize("e", [PLAIN, PLAIN.changed(local=remembering)], ids=["tensors", "bytes"])
def test_a_resumed_run_equals_one_in_a_single_file(tmp_path, monkeypatch, e, size):
    expected = contents(fl.run(e, tmp_path / "single", progress=False))
    use_blocks(monkeypatch, size)
    monkeypatch.setattr("fedlab_widgets.runs.store.run_writer.CHECKPOINT_SECONDS", 0)
    monkeypatch.setattr("fedlab_widgets.runs.store.run_writer.CHECKPOINT_SHARE", float("inf"))
    run = fl.run(e.changed(rounds=3), tmp_path / "blocks", progress=False).resume(rounds=8, progress=False)
    torch.testing.assert_close(contents(run), expected, rtol=0, atol=0)
    assert state_blocks.names(run.path) == RunFolder(run.path).blocks() != set()
    assert not (tmp_path / "single" / state_blocks.FOLDER).exists()


def test_a_round_writes_only_its_own_clients(tmp_path, monkeypatch):
    use_blocks(monkeypatch, 1)
    write, written, totals = state_blocks.write, [], []
    monkeypatch.setattr(state_blocks, "write", lambda *arguments: written.append(write(*arguments)))
    run = fl.run(PRIVATE, tmp_path / "run", progress=False, on_round=lambda _: totals.append(len(written)))
    assert totals == [*range(2, 17, 2)] and len(written) == 16
    assert RunFolder(run.path).delete() == [] and not run.path.exists()


def test_a_kill_at_every_step_loses_nothing(tmp_path, monkeypatch):
    use_blocks(monkeypatch, 1)
    e = PRIVATE.changed(clients=2, rounds=2, evaluate=fl.Evaluation(monitor="loss", keep_best=True))
    out, copies = tmp_path / "run", {}

    def copy():
        files = tuple((file.name, file.read_bytes()) for file in sorted(out.rglob("[!.]*")) if file.is_file())
        if files and files not in copies:
            copies[files] = shutil.copytree(out, tmp_path / str(len(copies)))

    with monkeypatch.context() as patch:
        at_each_write(patch, copy)
        whole = fl.run(e, out, progress=False)
    assert len(copies) > 20
    for path in copies.values():
        assert_resumes(path, whole)
        folder = RunFolder(path)
        assert state_blocks.names(path) == folder.blocks()
        assert len(folder.tensor(RESIDUALS, checkpoint=BEST)) == 2


def test_a_reader_keeps_its_blocks_while_the_run_goes_on(tmp_path, monkeypatch):
    use_blocks(monkeypatch, 1)
    run = fl.run(PLAIN.changed(rounds=2), tmp_path / "run", progress=False)
    expected = run.tensor(RESIDUALS)

    def read_late(tensors, _):
        run.resume(rounds=20, progress=False)
        return tensors[RESIDUALS][:]

    assert torch.equal(RunFolder(run.path)._with_tensors(SNAPSHOT, read_late), expected)


@pytest.mark.parametrize("damage", ["missing", "changed", "link"])
def test_a_damaged_block_is_named_and_nothing_is_deleted(tmp_path, monkeypatch, damage):
    use_blocks(monkeypatch, 1)
    run = fl.run(PLAIN.changed(rounds=2), tmp_path / "run", progress=False)
    folder, weights = run.path / state_blocks.FOLDER, run.model().state_dict()
    block = min(folder.iterdir())
    if damage == "missing":
        block.unlink()
    elif damage == "changed":
        block.write_bytes(block.read_bytes()[:-1] + b"\1")
    else:
        folder.symlink_to(folder.rename(tmp_path / "elsewhere"))
    before = state_blocks.names(run.path)
    with pytest.raises((fl.BadInput, OSError), match="is a link" if damage == "link" else block.name):
        run.resume(rounds=3, progress=False)
    assert state_blocks.names(run.path) == before
    torch.testing.assert_close(fl.open_run(run.path).model().state_dict(), weights, rtol=0, atol=0)


@pytest.mark.parametrize("e, is_recomputable", [(PLAIN, True), (PRIVATE, False)], ids=["plain", "secret noise"])
@pytest.mark.parametrize("name", [SNAPSHOT, EVENTS])
def test_deleting_a_checkpoint_is_advised_only_if_it_can_be_recomputed(tmp_path, e, is_recomputable, name):
    run = fl.run(e, tmp_path / "run", progress=False, stop=iter([False] * 6 + [True] * 99).__next__)
    (run.path / name).write_bytes(b"x" + (run.path / name).read_bytes()[1:])
    with pytest.raises(fl.BadInput, match="is damaged") as refusal:
        fl.open_run(run.path).resume(progress=False)
    assert ("delete" in str(refusal.value)) == is_recomputable


@pytest.mark.slow
def test_workers_hand_over_their_blocks(tmp_path):
    e = PRIVATE.changed(net=fl.MLP(hidden=(700, 700)), evaluate=fl.Evaluation(monitor="loss", keep_best=True))
    runs = fl.run(e, tmp_path / "runs", seeds=2, workers=2, progress=False).resume(rounds=10, workers=2, progress=False)
    for path in sorted(runs.path.glob("seed-*")):
        folder = RunFolder(path)
        assert folder.checkpoint_round() == 10 and state_blocks.names(path) == folder.blocks() != set()
        assert folder.tensor(RESIDUALS).any(1).all() and len(folder.tensor(RESIDUALS, checkpoint=BEST))
