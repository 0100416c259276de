"""Client state beyond the memory limit, and files that several runs share."""

import errno
import io
import os
import shutil
import sys
import tempfile
import weakref
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
import torch
from safetensors.torch import load_file

import fedlab_widgets as fl
from fedlab_widgets.core import client_table, files, tensor_file
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.core.user_code.client_state import BytesTable, Packet, decode, encode
from fedlab_widgets.runs.store.run_folder import DATA, INITIAL, SNAPSHOT, RunFolder

pytestmark = pytest.mark.slow

X = np.random.default_rng(0).normal(size=(120, 4)).astype("float32")


class GrowingState(fl.Method):
    def train(self, model, loader, client):
        super().train(model, loader, client)
        client.state["seen"] = client.state.get("seen", 0) + 1
        client.state["values"] = torch.randn(100 * client.id * client.state["seen"])

    def after(self, server, replies):
        server.log(seen=sum(server.ask(lambda model, loader, client: client.state.get("seen", 0), range(4))))


def experiment(x=X, **changes):
    return fl.Experiment(**{"task": fl.from_arrays(x, X[:, 0] > 0, keep_rows=True), "partition": fl.IID(clients=4),
                            "net": fl.Logistic(), "local": fl.SGD(epochs=1), "rounds": 3} | changes)


def copies(root, name=DATA):
    return len({path.stat().st_ino for path in root.rglob(name)})


def no_space(*_, **__):
    raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.parametrize("held", [0, 5000])
def test_rewritten_state_is_right_and_its_file_is_bounded(monkeypatch, held):
    monkeypatch.setattr(client_table, "HELD", held)
    table, expected, random = BytesTable(6), [{}] * 6, np.random.default_rng(0)
    for step in range(400):
        i = random.integers(5)
        expected[i] = {"text": str(step % 10) * random.integers(4000)}
        table.scatter(torch.tensor([i]), encode(expected[i])[None])
        assert [decode(row, "cpu") for row in table.gather(torch.arange(6))] == expected
    assert table._spill.file.seek(0, os.SEEK_END) < 5 * 2 * 4096   # 800 kB were written
    assert sum(len(row) for row in table._rows.values() if isinstance(row, torch.Tensor)) <= held


def test_rows_of_any_stride_reach_the_file(monkeypatch):
    monkeypatch.setattr(client_table, "HELD", 0)
    for rows in (torch.arange(3.0)[None].T, torch.ones(()).expand(3, 1), torch.arange(6.0).view(2, 3).T, torch.ones(3)):
        table = client_table.ClientTable(3, torch.zeros(rows.shape[1:]))
        table.scatter(torch.arange(3), rows)
        assert torch.equal(table.touched, rows)


@pytest.mark.parametrize("parts", [{"local": GrowingState(epochs=1)}, {"method": "ditto"}],
                         ids=["method", "table"])
def test_state_on_disk_is_streamed_and_changes_nothing(parts, tmp_path, monkeypatch, stopped, facts, same_bits):
    e = experiment().changed(**parts)
    whole = fl.run(e, out=tmp_path / "whole", progress=False)
    monkeypatch.setattr(client_table, "HELD", 0)
    monkeypatch.setattr(tensor_file, "PIECE", 1)
    read = tensor_file.LazyTensor.__getitem__

    def one_row(self, span):
        assert (found := read(self, span)).dim() == 1 or len(found) == 1
        return found

    monkeypatch.setattr(tensor_file.LazyTensor, "__getitem__", one_row)
    half = fl.open_run(stopped(e, tmp_path / "half", 2))
    for run in (half.branch(2, out=tmp_path / "branch", progress=False), half.resume(progress=False)):
        assert facts(run.path) == facts(whole.path) and same_bits(run.path, whole.path)
    for name, rows in load_file(half.path / SNAPSHOT).items():
        if name.endswith("/rows"):
            assert torch.equal(half.tensor(name, 2), rows[2])


@pytest.mark.parametrize("where", ["new state file", "state file", "checkpoint", "event log"])
def test_a_run_resumes_after_a_full_disk(where, tmp_path, monkeypatch, stopped, facts, same_bits):
    class Full(io.BytesIO):
        write = no_space

    monkeypatch.setattr(client_table, "HELD", 0)
    e = experiment(local=GrowingState(epochs=1))
    whole, half = fl.run(e, out=tmp_path / "whole", progress=False).path, stopped(e, tmp_path / "half", 1)
    with monkeypatch.context() as patch, pytest.raises(DiskProblem):
        patch.setattr(*{"new state file": (tempfile, "TemporaryFile", no_space),
                        "state file": (tempfile, "TemporaryFile", lambda **_: Full()),
                        "checkpoint": (files, "settle", no_space),
                        "event log": (RunFolder, "_appending", lambda _: Full())}[where])
        fl.open_run(half).resume(progress=False)
    assert fl.open_run(half).resume(progress=False).state(1)["seen"] == 3
    assert facts(half) == facts(whole) and same_bits(half, whole)


@pytest.mark.parametrize("damage", [lambda b: b[:-1], lambda b: b[:5], lambda b: b"\xff" * 8 + b[8:],
                                    lambda b: b.replace(b"F32", b"F64"), lambda b: b.replace(b"[0,", b"[-1")])
def test_a_damaged_file_is_refused_before_anything_is_read(damage, tmp_path):
    (tmp_path / "file").write_bytes(damage(b"".join(tensor_file.pieces({"a": torch.ones(3, 2)}, {}))))
    with (tmp_path / "file").open("rb") as file, pytest.raises(ValueError):
        tensor_file.index(file)


LARGE = """
import sys, torch, fedlab_widgets as fl
from fedlab_widgets.core import client_table
client_table.HELD = 2**24

class Large(fl.Method):
    size: int = 1

    def train(self, model, loader, client):
        super().train(model, loader, client)
        client.state["values"] = client.state.get("values", 0) + torch.ones(self.size)

def peak():
    return int(open("/proc/self/status").read().split("VmHWM:")[1].split()[0]) / 1000

for size, clients, workers in ((1, 2, 1), (10**6, 60, 2)):
    before, out = peak(), f"{sys.argv[1]}/{size}"
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=clients), net=fl.Logistic(), local=Large(size=size),
                      rounds=1)
    swept = fl.sweep(e, {"local.lr": [0.1]}, seeds=2, workers=workers, out=out, progress=False)
    run = fl.open_run(f"{out}/{swept.data.folder[0]}").resume(rounds=2, workers=1, progress=False)
    branch = run.branch(2, rounds=3, out=f"{out}-branch", progress=False)
    branch.model()
print(peak() - before, branch.state(7)["values"].mean().item())
"""


def test_an_encoded_state_is_freed_at_once():
    message = Packet.of({"values": [torch.ones(3)]}, "message")
    copy = weakref.ref(message.tensors["0"])
    del message
    assert copy() is None


@pytest.mark.release
@pytest.mark.skipif(sys.platform != "linux", reason="/proc is Linux")
def test_240_mb_of_state_are_never_in_memory(python, tmp_path, monkeypatch):
    monkeypatch.setenv("MALLOC_MMAP_THRESHOLD_", "1000000")   # otherwise glibc keeps a varying amount of freed memory
    megabytes, value = map(float, python(LARGE, tmp_path).split())
    assert megabytes < 180 and value == 3


def test_seeds_and_branches_share_files_and_stay_complete(tmp_path):
    run = fl.run(experiment(net=torch.nn.Linear(4, 2)), seeds=2, out=tmp_path / "seeds", progress=False)
    branch = run.branch(2, out=tmp_path / "branch", progress=False)
    assert (copies(tmp_path), copies(tmp_path, INITIAL), (branch.path / DATA).stat().st_nlink) == (1, 1, 3)
    shutil.rmtree(tmp_path / "seeds")
    moved = branch.path.rename(tmp_path / "moved")
    assert load_file(moved / DATA) and len(fl.open_run(moved).resume(rounds=4, progress=False).history) == 4


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_tuned_sweep_stores_its_arrays_once(tmp_path):
    fl.sweep(experiment(rounds=1), {"local.batch": [8, 16]}, tune={"local.lr": [0.1, 0.3]}, seeds=2,
             out=tmp_path / "sweep", progress=False)
    assert copies(tmp_path) == 1 and len([*tmp_path.rglob(DATA)]) > 4


def test_simultaneous_writers_keep_one_copy_of_each_dataset(tmp_path):
    both, root = (experiment(), experiment(-X)), tmp_path / "new"
    with ThreadPoolExecutor(6) as pool:
        folders = [*pool.map(lambda i: RunFolder.create(root / str(i), both[i % 2], sweep=root), range(6))]
    assert copies(root) == 2 and not [*root.rglob("*.part"), *root.rglob("*.lock")]
    assert all((folder.path / DATA).samefile(folders[i % 2].path / DATA) for i, folder in enumerate(folders))


@pytest.mark.parametrize("obstacle", ["no links", "damaged", "symbolic link"])
def test_a_file_that_cannot_be_shared_is_copied(obstacle, tmp_path, monkeypatch):
    first = RunFolder.create(tmp_path / "first", experiment()).path / DATA
    content = first.read_bytes()
    if obstacle == "no links":
        monkeypatch.setattr(os, "link", no_space)
    elif obstacle == "damaged":
        first.write_bytes(content[:-1] + b"?")
    else:
        first.symlink_to(first.rename(tmp_path / "elsewhere"))
    second = RunFolder.create(tmp_path / "second", experiment()).path / DATA
    assert second.read_bytes() == content and not second.samefile(first)
