"""Clients, evaluation and whole runs in real worker processes: the results and side effects of this process."""

import importlib
import io
import itertools
import logging
import os
import random
import signal
import subprocess
import sys
import threading
import time
import warnings
from collections import deque
from contextlib import suppress

import numpy as np
import psutil
import pytest
import torch
from safetensors.torch import load
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started, Stopped
from fedlab_widgets.core.threads import torch_switches
from fedlab_widgets.core.user_code import fingerprint
from fedlab_widgets.core.user_code.user_objects import class_fingerprints
from fedlab_widgets.engine.workers import crew, pool
from fedlab_widgets.engine.workers.payload import pack, unpack
from fedlab_widgets.engine.workers.shipment import StaysHere, checksum, pack_code, refuse_patches
from fedlab_widgets.runs import parallel
from fedlab_widgets.runs.store.placement import last_settings

pytestmark = pytest.mark.slow
SEEN = []
SETTINGS = {"lr": 0.1}


@pytest.fixture(autouse=True, scope="module")
def no_workers_left():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pool, "GRACE", 30)   # on a busy machine too, the same two processes serve most tests
        # Workers are assumed to be as large as this process, which earlier tests may have left with gigabytes.
        patch.setattr(pool, "memory", lambda: (2**40, 2**40))
        yield
    while pool._FREE:
        pool._FREE.pop().kill()


class Noisy(torch.utils.data.Dataset):
    """Augments with all three global generators."""

    def __init__(self, count):
        self.x = np.random.default_rng(count).normal(size=(count, 4)).astype(np.float32)

    def __len__(self):
        return len(self.x)

    def __getitem__(self, i):
        return torch.from_numpy(self.x[i]) + 0.1 * torch.rand(4) + random.random() * np.random.rand(), i % 2


def net():
    return nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.Dropout(), nn.Linear(8, 2))


def train(model, loader, client):
    momentum = client.state.setdefault("momentum", [torch.zeros_like(p) for p in model.parameters()])
    for x, y in loader:
        loss = nn.functional.cross_entropy(model(x), y)
        gradients = torch.autograd.grad(loss, [*model.parameters()])
        with torch.no_grad():
            for p, m, g in zip(model.parameters(), momentum, gradients, strict=True):
                p -= SETTINGS["lr"] * m.mul_(0.5).add_(g)
    return {"loss": loss, "away": "CPU_LIMIT" in os.environ}


def experiment(local=train, data=Noisy, **fields):
    return fl.Experiment(**{"task": fl.from_datasets(data(60), test=data(10)), "net": net, "local": local,
                            "partition": fl.IID(clients=4), "rounds": 3} | fields)


def assert_same(one, other):
    assert one.status == other.status == "finished"
    assert (one.path / "spec.json").read_bytes() == (other.path / "spec.json").read_bytes()
    ours, theirs = (load((run.path / "snapshot.safetensors").read_bytes()) for run in (one, other))
    assert ours.keys() == theirs.keys() and all(torch.equal(ours[name], theirs[name]) for name in ours)
    ours, theirs = (run.history.drop(columns=["seconds", "train_away"], errors="ignore") for run in (one, other))
    assert ours.equals(theirs)


def away(run):
    """The share of each round's clients that trained in a worker. The first one always trains here too."""
    return run.history.train_away.tolist()


def with_notices(function, *args, **kwargs):
    """A result, and the number of warnings that say why there were no workers."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        result = function(*args, **kwargs)
    notices = [str(warning.message) for warning in caught if "Results are not affected" in str(warning.message)]
    sys.stderr.writelines(notices)   # shown if the test fails
    return result, len(notices)


# --- what is sent ---------------------------------------------------------------------------------------------------


def test_tensors_and_arrays_keep_their_layout():
    weight = torch.rand(2, 3, 4, 5).contiguous(memory_format=torch.channels_last)
    values = [weight, weight, nn.Parameter(weight), torch.rand(3, 2).T, torch.rand(6)[::6], torch.empty(0, 2),
              torch.tensor(True), torch.ones(2, dtype=torch.bfloat16, requires_grad=True)]
    arrays = [np.arange(6).reshape(2, 3), np.eye(2, 3).T, np.array(1.5), np.empty((0, 2)), np.array(["a"])]
    tensors, back = unpack(pack((values, arrays)), copy=True)
    assert tensors[0] is tensors[1] and [t.stride() for t in tensors[:4]] == [t.stride() for t in values[:4]]
    for before, after in zip(values, tensors, strict=True):
        assert torch.equal(before, after) and (type(before), before.requires_grad) == (type(after), after.requires_grad)
    assert all(a.dtype == b.dtype and np.array_equal(a, b) for a, b in zip(arrays, back, strict=True))


SERIES = torch.randn(5000, 4, generator=torch.Generator().manual_seed(0))
VIEWS = {
    "unfold": lambda: [SERIES.unfold(0, 300, 1), SERIES[300:, 0]],
    "expand": lambda: [SERIES[0].expand(10**5, 4), SERIES.bfloat16().expand(9, -1, -1)],
    "slices": lambda: [SERIES[i:i + 1000] for i in range(0, 4000, 100)],
    "stride tricks": lambda: [np.lib.stride_tricks.sliding_window_view(SERIES.numpy(), 300, 0)[::-1], SERIES],
    "broadcast": lambda: [np.broadcast_to(np.arange(3).astype("M8[D]"), (10**5, 3))],
    "parameters": lambda: [nn.Parameter(SERIES[i:]) for i in range(9)],
    "pieces of a large tensor": lambda: [(large := SERIES.repeat(1, 50))[:, 0], large[7], large[::900, ::2].T],
    "other types": lambda: [SERIES[1:].view(torch.uint8)[:, 1:9], SERIES[1:, :1], SERIES[:9].cfloat().conj()]}


@pytest.mark.parametrize("copy", [True, False])
@pytest.mark.parametrize("make", VIEWS.values(), ids=VIEWS)
def test_views_are_not_expanded(make, copy):
    packed = pack(views := make())
    assert sum(map(len, packed)) < 1.1 * SERIES.nbytes
    for before, after in zip(views, unpack(packed, copy=copy), strict=True):
        assert (type(before), before.dtype, before.shape) == (type(after), after.dtype, after.shape)
        assert (before == after).all()
    assert checksum(views) == checksum(views)


def test_a_change_behind_a_view_is_noticed_and_reaches_the_other_views():
    series = torch.zeros(50)
    windows, same = unpack(pack((series.unfold(0, 9, 1), series.numpy())), copy=True)
    before = checksum(windows)
    same[-1] = 1
    assert windows[-1, -1] == 1 and checksum(windows) != before and not series.any()


@pytest.mark.parametrize("piece", [3, 100, 5000])
def test_a_fingerprint_reads_a_view_in_pieces(piece, monkeypatch):
    windows = SERIES[:40].unfold(0, 20, 1)
    expected = fingerprint.fingerprint([windows.contiguous(), windows.numpy().copy()])
    monkeypatch.setattr(fingerprint, "PIECE", piece)
    assert fingerprint.fingerprint([windows, windows.numpy()]) == expected
    assert max(each.nbytes for each in fingerprint._pieces(windows)) <= max(piece, 4)


@pytest.mark.parametrize("change", [
    lambda: torch.set_float32_matmul_precision("high"), lambda: torch.set_float32_matmul_precision("medium"),
    lambda: setattr(torch.backends.cuda.matmul, "allow_tf32", True),
    lambda: setattr(torch.backends.cudnn, "allow_tf32", False),
    lambda: setattr(torch.backends.mkldnn.conv, "fp32_precision", "bf16"),
    lambda: setattr(torch.backends, "fp32_precision", "tf32"), lambda: torch.backends.cuda.enable_flash_sdp(False),
    lambda: torch.backends.mha.set_fastpath_enabled(False)])
def test_torchs_switches_can_be_taken_over_and_back(change):
    usual = torch_switches()
    try:
        change()
        changed = torch_switches()
        torch_switches(usual)
        assert torch_switches() == usual != changed
        torch_switches(changed)
        assert torch_switches() == changed
    finally:
        torch_switches(usual)


@pytest.mark.release
def test_a_worker_has_the_precision_of_this_process(tmp_path):
    def reads(model, loader, client):
        return train(model, loader, client) | {"high": torch.get_float32_matmul_precision() == "high"}

    usual = torch_switches()
    try:
        torch.set_float32_matmul_precision("high")
        run = fl.run(experiment(reads, rounds=1), tmp_path / "run", workers=2)
    finally:
        torch_switches(usual)
    assert (away(run), run.history.train_high[0]) == ([0.75], 1)


@pytest.mark.parametrize("value, change", [
    (deque(), lambda v: v.append(1)), (random.Random(0), lambda v: v.random()), (iter(range(9)), next),
    (np.random.default_rng(0), lambda v: v.random()), (torch.Generator(), lambda v: torch.rand(1, generator=v)),
    (np.arange(400_000.0), np.random.default_rng(0).shuffle), (torch.zeros(600_000), lambda v: v.numpy()[-1:].fill(1)),
    (nn.Linear(2, 2), lambda v: v.bias.data.add_(1))])
def test_a_change_is_noticed(value, change):
    def function():
        return value

    before = checksum(function)
    assert checksum(function) == before
    change(value)
    assert checksum(function) != before


def test_a_memory_map_is_opened_again_instead_of_copied(tmp_path):
    np.save(tmp_path / "x.npy", np.arange(100_000))
    mapped = np.load(tmp_path / "x.npy", mmap_mode="r")
    packed = pack_code(mapped)
    assert sum(map(len, packed)) < 2000 and np.array_equal(unpack(packed), mapped)
    with pytest.raises(StaysHere):
        pack_code(mapped[5:])


def test_displays_stay_here():
    from IPython.display import display

    with pytest.raises(StaysHere):
        pack_code(lambda value: display(value))


def test_code_that_holds_a_lock_stays_here():
    with pytest.raises(StaysHere):
        pack_code(locked())


def test_a_replaced_method_of_a_library_is_named(monkeypatch):
    monkeypatch.setattr(nn.Dropout, "forward", lambda self, x: x)
    with pytest.raises(StaysHere, match="forward in torch.nn.modules.dropout"):
        refuse_patches()


# --- clients --------------------------------------------------------------------------------------------------------


@pytest.mark.filterwarnings("ignore:running statistics")
def test_workers_give_the_same_run_and_resume_with_any_number(tmp_path):
    e = experiment(attack=fl.LabelFlip(malicious=(1,)), encode=fl.TopK())
    alone = fl.run(e, tmp_path / "alone", workers=1)
    together, notices = with_notices(fl.run, e, tmp_path / "together", workers=2)
    assert_same(alone, together)
    assert (away(alone), away(together), notices) == ([0, 0, 0], [0.75] * 3, 0)
    first = fl.run(e, tmp_path / "resumed", workers=1, on_round=lambda result: True)
    second = first.resume(workers=2, on_round=lambda result: True)
    assert_same(alone, resumed := second.resume(workers=1))
    assert away(resumed) == [0, 0.75, 0]


@pytest.mark.release
def test_the_data_are_sent_once_and_evaluation_uses_the_workers(tmp_path, monkeypatch):
    loads, submit, reads, read = [], pool.Worker._submit, [], crew.in_threads
    monkeypatch.setattr(pool.Worker, "_submit", lambda self, *args: loads.append(args[1]) or submit(self, *args))
    monkeypatch.setattr(crew, "in_threads", lambda evaluator, blocks: reads.extend(
        [evaluator.round] * len(blocks)) or read(evaluator, blocks))
    fl.run(experiment(), tmp_path / "run", workers=2)
    assert sum(load is not None for load in loads) == 2 and len(loads) > 12
    assert reads == [1, 2, 3]   # the blocks that are compared


def appends_late(model, loader, client):
    if (client.round, client.id) >= (2, 2):
        SEEN.append((client.round, client.id))
    return train(model, loader, client)


def in_closure():
    calls = 0

    def counts(model, loader, client):
        nonlocal calls
        calls += client.round > 1
        return train(model, loader, client) | {"calls": calls}

    return counts


def in_default():
    def counts(model, loader, client, calls=[]):   # noqa: B006
        calls += [0] * (client.round > 1)
        return train(model, loader, client) | {"calls": len(calls)}

    return counts


class Counting:
    calls = 0

    def __call__(self, model, loader, client):
        self.calls += client.round > 1
        return train(model, loader, client) | {"calls": self.calls}


def locked():
    lock = threading.Lock()

    def guarded(model, loader, client):
        with lock:
            return train(model, loader, client)

    return guarded


class Caching(Noisy):
    reads = 0

    def __getitem__(self, i):
        self.reads += 1
        return super().__getitem__(i)


SIDE_EFFECTS = {"global": lambda: appends_late, "closure": in_closure, "default": in_default, "attribute": Counting,
                "lock": locked}


@pytest.mark.parametrize("name", [
    "global", pytest.param("closure", marks=pytest.mark.release), pytest.param("default", marks=pytest.mark.release),
    pytest.param("attribute", marks=pytest.mark.release), pytest.param("lock", marks=pytest.mark.release)])
def test_code_with_side_effects_keeps_them(tmp_path, name):
    found = []
    for workers in (1, 2):
        SEEN.clear()
        run, notices = with_notices(fl.run, experiment(SIDE_EFFECTS[name]()), tmp_path / f"{workers}", workers=workers)
        found.append((run, [*SEEN]))
        assert notices == workers - 1 and away(run)[-1] == 0
    assert_same(found[0][0], found[1][0])
    assert found[0][1] == found[1][1]


@pytest.mark.release
def test_a_dataset_that_changes_itself_stays_here(tmp_path):
    e, reads = experiment(task=fl.from_datasets(data := Caching(61), test=Noisy(10))), []
    fl.run(e, tmp_path / "warm", workers=1)
    for workers in (1, 2):
        data.reads = 0
        assert with_notices(fl.run, e, tmp_path / f"{workers}", workers=workers)[1] == workers - 1
        reads.append(data.reads)
    assert reads[0] == reads[1] > 0


@pytest.mark.parametrize("how", ["append", pytest.param("save", marks=pytest.mark.release)])
def test_files_are_written_once_and_in_order(tmp_path, how):
    def writes(model, loader, client):
        if client.round > 1 and how == "save":
            torch.save(client.id, tmp_path / "last.pt")
        elif client.round > 1:
            with (tmp_path / "log").open("a") as file:
                file.write(f"{client.id}")
        return train(model, loader, client)

    run, notices = with_notices(fl.run, experiment(writes), tmp_path / "run", workers=2)
    assert (away(run), notices) == ([0.75, 0, 0], 1)
    assert torch.load(tmp_path / "last.pt") == 3 if how == "save" else (tmp_path / "log").read_text() == "01230123"


def test_prints_warnings_and_logs_arrive_in_order(tmp_path, capsys, monkeypatch):
    def talks(model, loader, client):
        print(client.round, client.id)
        logging.getLogger("mine").info("client %d", client.id)
        logging.getLogger("mine").debug("hidden")
        if client.round == 2:
            warnings.warn("careful", FutureWarning, stacklevel=1)
        return train(model, loader, client)

    logging.getLogger("mine").setLevel(logging.INFO)
    monkeypatch.setattr(logging.getLogger("mine"), "handlers", [logging.StreamHandler(log := io.StringIO())])
    with pytest.warns(FutureWarning, match="careful"):
        assert away(fl.run(experiment(talks, rounds=2), tmp_path / "run", workers=2)) == [0.75] * 2
    assert capsys.readouterr().out.split("\n")[:-1] == [f"{r} {i}" for r in (1, 2) for i in range(4)]
    assert log.getvalue().splitlines() == [f"client {i}" for i in range(4)] * 2


@pytest.mark.filterwarnings("ignore:workers = 2. from round 1 the run uses no worker processes")
def test_an_error_has_the_users_frames(tmp_path, capsys):
    def fails(model, loader, client):
        print(client.id, end="")
        return 1 / (client.id - 2)

    with pytest.raises(ZeroDivisionError) as caught:
        fl.run(experiment(fails), tmp_path / "run", workers=2)
    assert caught.traceback[-1].name == "fails" and capsys.readouterr().out == "012"
    assert "client.id - 2" in fl.open_run(tmp_path / "run").events[-1].traceback


@pytest.mark.release
def test_a_global_that_changes_between_rounds_reaches_the_workers(tmp_path, monkeypatch):
    runs = []
    for workers in (1, 2):
        monkeypatch.setitem(SETTINGS, "lr", 0.1)
        runs.append(fl.run(experiment(), tmp_path / f"{workers}", workers=workers,
                           on_round=lambda result: SETTINGS.update(lr=0.1 / (1 + result.round))))
    assert_same(*runs)
    assert away(runs[1]) == [0.75] * 3


@pytest.mark.release
def test_a_module_is_sent_as_this_process_has_it(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "edited_helpers.py").write_text("VALUE = 1\ndef value():\n    return VALUE\n")
    helpers = importlib.import_module("edited_helpers")
    monkeypatch.setitem(sys.modules, "edited_helpers", helpers)

    def uses(model, loader, client):
        return train(model, loader, client) | {"value": helpers.value()}

    def imports(model, loader, client):
        from edited_helpers import value

        return train(model, loader, client) | {"value": value()}

    for helpers.VALUE, function, share in ((2, uses, 0.75), (3, imports, 0), (4, uses, 0.75)):
        run = with_notices(fl.run, experiment(function, rounds=2), tmp_path / f"{helpers.VALUE}", workers=2)[0]
        assert (run.history.train_value.tolist(), away(run)[-1]) == ([helpers.VALUE] * 2, share)


@pytest.mark.release
@pytest.mark.parametrize("seeds", [1, 2])
def test_a_patched_library_is_noticed(tmp_path, monkeypatch, seeds):
    monkeypatch.setattr(nn.Dropout, "forward", lambda self, x: x)
    together, notices = with_notices(fl.run, experiment(), tmp_path / "together", seeds=seeds, workers=2)
    assert_same(fl.run(experiment(), tmp_path / "alone", workers=1), together)
    assert notices == 1


def perturbing(names, since):
    def perturbs(model, loader, client):
        for name in names(client) if client.round >= since else ():
            model[3].bias.data += len(name) * sum(name.encode()) * 1e-4 * torch.randn(2)
        return train(model, loader, client)

    return perturbs


@pytest.mark.release
@pytest.mark.parametrize("names, since, shares", [
    (lambda client: client.head | set("abcdefghijklmn"), 2, [0.75] * 3),
    (lambda client: set("abcdefghijklmn"), 3, [0.75, 0.75, 0]),
    (lambda client: [str(*map(hash, ["a"]))] * (client.id == 3), 2, [0.75, 0, 0]),
    (lambda client: [str(hash(client.id))], 1, [0.75] * 3)], ids=["head", "own set", "hash", "hash of a number"])
def test_the_hash_seed_of_a_worker_changes_no_result(tmp_path, names, since, shares):
    e = experiment(perturbing(names, since))
    together = with_notices(fl.run, e, tmp_path / "together", workers=2)[0]
    assert_same(fl.run(e, tmp_path / "alone", workers=1), together)
    if not os.environ.get("PYTHONHASHSEED"):   # else the workers have this process's
        assert away(together)[0] == shares[0] and away(together)[-1] == shares[-1]


@pytest.mark.release
def test_seeds_that_hash_strings_have_the_values_of_this_process(tmp_path):
    e = experiment(perturbing(lambda client: [str(hash("a"))], 2))
    together = with_notices(fl.run, e, tmp_path / "together", seeds=2, workers=2)[0]
    assert_same(fl.run(e, tmp_path / "alone", workers=1), together)


@pytest.mark.release
def test_workers_start_unasked_only_when_it_pays(tmp_path, monkeypatch):
    monkeypatch.delenv(pool.AUTOMATIC, raising=False)
    monkeypatch.setattr("fedlab_widgets.engine.execution.executors.processors", lambda: 2)
    short = fl.run(experiment(), tmp_path / "short", on_round=lambda result: result.round == 1).resume()
    assert away(short) == [0, 0, 0]
    monkeypatch.setattr(crew.Crew, "_timed", lambda self, results: self._seconds[self._round].fill(100) or results)
    long = fl.run(experiment(), tmp_path / "long")
    assert away(long) == [0, 0.75, 0.75]
    assert_same(short, long)
    monkeypatch.setenv(pool.AUTOMATIC, "0")
    assert away(fl.run(experiment(), tmp_path / "off")) == [0, 0, 0]


def test_workers_need_free_memory(tmp_path, monkeypatch):
    monkeypatch.setattr(pool, "memory", lambda: (3 * pool.BASE, 100 * pool.BASE))
    run, notices = with_notices(fl.run, experiment(rounds=1), tmp_path / "run", workers=2)
    assert (away(run), notices) == ([0], 1)


# --- whole runs -----------------------------------------------------------------------------------------------------


def runs_of(sweep):
    return [fl.open_run(sweep.path / folder) for folder in sweep.data.folder]


def files(folder):
    return sorted(path.relative_to(folder) for path in folder.rglob("*"))


def test_a_sweep_has_the_same_folders(tmp_path, monkeypatch):
    e = experiment(net=net(), evaluate=fl.Evaluation(keep_best=True), rounds=2)
    axes = {"aggregate": [fl.Mean(), fl.Median()]}
    alone = fl.sweep(e, axes, 1, tmp_path / "alone", workers=1)
    monkeypatch.setattr("fedlab_widgets.studies.sweep_grid.record", None)   # nothing may train here
    together = fl.sweep(e, axes, 1, tmp_path / "together", workers=2)
    assert files(alone.path) == files(together.path) and alone.table().equals(together.table())
    for pair in zip(runs_of(alone), runs_of(together), strict=True):
        assert_same(*pair)


def test_a_run_from_a_worker_records_the_code_of_this_process(tmp_path):
    class Parent(fl.Method):
        needs_plain = True

    class Child(Parent):
        needs_plain = True

    run = fl.run(experiment(local=Child(), rounds=1), tmp_path / "run", seeds=2, workers=2)
    assert last_settings(run.events)["code"]["Child"] == class_fingerprints(Child())["Child"]


def test_seeds_run_in_workers_and_print_once(tmp_path, capsys):
    def talks(model, loader, client):
        print(client.round, client.id)
        return train(model, loader, client)

    e = experiment(talks, rounds=1)
    alone, lines = fl.run(e, tmp_path / "1", seeds=2, workers=1), capsys.readouterr().out
    together = fl.run(e, tmp_path / "2", seeds=2, workers=2, progress=True)
    assert sorted(capsys.readouterr().out.split("\n")) == sorted(lines.split("\n"))
    for one, other in ((alone, together), (*alone.replicates, *together.replicates)):
        assert_same(one, other)
        assert away(other) == [1]


@pytest.mark.release
def test_seeds_that_are_stopped_before_their_first_checkpoint_resume(tmp_path):
    polls = itertools.count()
    run = fl.run(experiment(), tmp_path / "run", seeds=3, workers=2, stop=lambda: next(polls) > 0)
    assert [each.status for each in run.replicates][-1] == "stopped" and run._repr_html_()
    assert_same(fl.run(experiment(), tmp_path / "alone", workers=1), run.resume(workers=1))


@pytest.mark.release
def test_runs_with_side_effects_keep_them(tmp_path):
    seen = []
    for workers in (1, 2):
        SEEN.clear()
        found, notices = with_notices(fl.sweep, experiment(appends_late), {"rounds": [2, 3]}, 1,
                                      tmp_path / f"{workers}", workers=workers)
        assert notices == workers - 1 and set(found.data.status) == {"finished"}
        seen.append([*SEEN])
    assert seen[0] == seen[1]


@pytest.mark.release
def test_a_sweep_starts_workers_unasked_only_when_it_pays(tmp_path, monkeypatch):
    monkeypatch.setattr(parallel, "processors", lambda: 2)
    for name, seconds, expected in (("short", 1, [0, 0, 0]), ("long", 100, [0, 1, 1])):
        monkeypatch.setattr(pool, "saving", lambda *_, seconds=seconds: seconds)
        found = fl.sweep(experiment(), {"rounds": [1]}, 3, tmp_path / name)
        assert found.data.train_away.tolist() == expected


@pytest.mark.parametrize("workers", [0, -1, 1.5, "2"])
def test_a_sweep_refuses_an_invalid_number_of_workers(tmp_path, workers):
    with pytest.raises(fl.BadInput, match="workers"):
        fl.sweep(experiment(), {"rounds": [1]}, 1, tmp_path / "sweep", workers=workers)


# --- ending ---------------------------------------------------------------------------------------------------------


def waits(flag):
    def waiting(model, loader, client):
        while client.round == 2 and "CPU_LIMIT" in os.environ and not flag.exists():
            time.sleep(0.05)
        time.sleep(0.6 * (client.round == 1))   # so that a checkpoint follows
        return train(model, loader, client)

    return waiting


@pytest.mark.release
@pytest.mark.parametrize("seeds, reason", [(1, "stopped"), (2, "stopped"), (2, "interrupted")])
def test_stop_does_not_wait_for_a_call_that_never_ends(tmp_path, monkeypatch, seeds, reason):
    def stop():
        due = len(list(tmp_path.glob("run/**/snapshot.safetensors"))) == seeds
        if due and reason == "interrupted":
            raise KeyboardInterrupt
        return due and next(polls) > 3

    monkeypatch.setattr(pool, "GRACE", 0.3)
    monkeypatch.setattr("fedlab_widgets.runs.store.run_writer.CHECKPOINT_SECONDS", 0)
    e, polls = experiment(waits(tmp_path / "go")), itertools.count()
    try:
        fl.run(e, tmp_path / "run", seeds=seeds, workers=2, stop=stop)
    except KeyboardInterrupt:
        assert reason == "interrupted"
    run = fl.open_run(tmp_path / "run")
    assert [(each.events[-1].round, each.status) for each in (run, *run.replicates)] == [(1, reason)] * seeds
    assert isinstance(run.events[-1], Stopped)
    (tmp_path / "go").touch()
    assert_same(fl.run(e, tmp_path / "alone", workers=1), run.resume(workers=1, strict=False))


@pytest.mark.release
def test_a_stopped_sweep_resumes_in_workers(tmp_path):
    e, axes = experiment(), {"rounds": [3]}
    whole = fl.sweep(e, axes, 2, tmp_path / "whole", workers=1)
    for seed in (0, 1):
        fl.run(e.changed(seed=seed), tmp_path / f"half/3/seed-{seed}", workers=1, on_round=lambda result: True)
    for one, other in zip(runs_of(whole), runs_of(fl.sweep(e, axes, 2, tmp_path / "half", workers=2)), strict=True):
        assert_same(one, other)
        assert away(other) == [0, 1, 1] and sum(isinstance(event, Started) for event in other.events) == 2


@pytest.mark.release
@pytest.mark.parametrize("seeds", [1, 2])
def test_a_killed_worker_is_replaced_by_this_process(tmp_path, seeds):
    def dies(model, loader, client):
        if client.round == 2 and "CPU_LIMIT" in os.environ:
            os.kill(os.getpid(), signal.SIGTERM)
        return train(model, loader, client)

    run, notices = with_notices(fl.run, experiment(dies), tmp_path / "run", seeds=seeds, workers=2)
    assert_same(fl.run(experiment(dies), tmp_path / "alone", workers=1), run)
    assert notices == 1


@pytest.mark.release
def test_a_worker_that_exited_while_idle_gets_the_data_again(tmp_path, monkeypatch):
    def until_they_exit(result):
        while result.round == 1 and any(worker._process._processes for worker in pool._FREE):
            time.sleep(0.1)

    while pool._FREE:
        pool._FREE.pop().kill()
    monkeypatch.setattr(pool, "IDLE", 1)
    assert away(fl.run(experiment(rounds=2), tmp_path / "run", workers=2, on_round=until_they_exit)) == [0.75] * 2
    while pool._FREE:
        pool._FREE.pop().kill()


SCRIPT = """
import os, sys, torch, fedlab_widgets as fl
class Model(torch.nn.Linear):
    pass
def train(model, loader, client):
    return {"away": "CPU_LIMIT" in os.environ}
run = fl.run(fl.Experiment(task=fl.from_arrays(torch.rand(20, 2), torch.arange(20) % 2), net=Model(2, 2), local=train,
                           partition=fl.IID(clients=2), rounds=2), "run", workers=2)
print(run.history.train_away.tolist(), flush=True)
sys.stdin.read()
"""


@pytest.mark.release
@pytest.mark.parametrize("killed", [False, True])
def test_a_script_needs_no_main_guard_and_leaves_no_process(tmp_path, killed):
    (tmp_path / "script.py").write_text(SCRIPT)
    with subprocess.Popen([sys.executable, "script.py"], cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, env=os.environ | {"TMPDIR": str(tmp_path)}) as script:
        assert script.stdout.readline() == "[0.5, 0.5]\n"
        assert any(tmp_path.glob("fedlab-worker-*"))
        children = psutil.Process(script.pid).children()
        if killed:
            script.kill()
    assert len(children) >= 2 and script.returncode == (-9 if killed else 0)
    for child in children:
        with suppress(psutil.NoSuchProcess):
            while child.status() != psutil.STATUS_ZOMBIE:
                time.sleep(0.1)
    assert not any(tmp_path.glob("fedlab-worker-*"))
