"""A run folder has one writer, however starts, resumes and deletions interleave."""

import os
import random
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.preparation import reopened
from fedlab_widgets.runs.session import record
from fedlab_widgets.runs.store import folder_lock
from fedlab_widgets.runs.store.run_folder import RunFolder
from fedlab_widgets.runs.store.run_list import find

pytestmark = pytest.mark.slow

BUSY = "is being written by another process or cell"
HOLDER = """
import sys, filelock
with filelock.FileLock(sys.argv[1]):
    print("locked", flush=True)
    sys.stdin.read()
"""


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch):
    monkeypatch.setattr(folder_lock, "WAIT", 0)


def together(count, work):
    barrier = threading.Barrier(count)

    def start(index):
        barrier.wait()
        return work(index)

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(start, range(count)))


@pytest.mark.parametrize("seed", range(2))
def test_any_interleaving_records_each_round_once(seed, six_rounds, whole, tmp_path, facts, same_bits, refused):
    """Between the rounds of one writer, others try at random to resume, extend, delete and rename the run."""
    draw, folder = random.Random(seed), tmp_path / "run"

    def interfere(result):
        assert find(folder)[0].state == "going on"
        other = draw.choice([fl.open_run(folder), *opened])
        refused(draw.choice([other.resume, lambda: other.resume(rounds=9), RunFolder(folder).delete]), BUSY)
        refused(lambda: fl.run(six_rounds.changed(seed=9), folder), "never overwritten")
        other.tell(title=f"round {result.round}")
        return draw.random() < 0.5

    opened = []
    opened.append(fl.run(six_rounds, folder, on_round=interfere))
    while opened[-1].status != "finished":
        opened.append(draw.choice(opened).resume(on_round=interfere))   # stale objects too
    assert facts(folder) == facts(whole.path) and same_bits(folder, whole.path)
    assert fl.open_run(folder).about.title == "round 6" and not list(folder.glob(".*"))


def test_simultaneous_resumes(half, whole, facts, same_bits):
    def resume(_):
        with suppress(fl.BadInput):
            return fl.open_run(half).resume(progress=False).status

    assert "finished" in together(4, resume)
    assert facts(half) == facts(whole.path) and same_bits(half, whole.path)


def test_the_lock_is_exclusive_although_its_file_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(folder_lock, "WAIT", 60)
    counter = tmp_path / "counter"
    counter.write_text("0")

    def count(_):
        for _ in range(25):
            with folder_lock.locked(tmp_path / "lock"):
                counter.write_text(str(int(counter.read_text()) + 1))

    together(4, count)
    assert counter.read_text() == "100"


def test_a_writer_that_read_the_run_before_another_one_continued_it(half, whole, facts, refused):
    folder = RunFolder.open(half)
    known = folder.events()
    late = record(folder, *reopened(folder, known), known=known)
    fl.open_run(half).resume(progress=False)
    refused(lambda: next(late), "was continued by another process or cell")
    assert facts(half) == facts(whole.path)


def test_an_open_iterator_is_a_writer(six_rounds, tmp_path, refused):
    rounds = fl.steps(six_rounds, tmp_path / "run")
    next(rounds)
    refused(fl.open_run(tmp_path / "run").resume, BUSY)
    together(1, lambda _: rounds.close())
    assert fl.open_run(tmp_path / "run").resume(progress=False).status == "finished"


def test_a_killed_process_releases_the_lock(half, refused):
    log = half / "events.jsonl"
    log.write_bytes(b"".join(log.read_bytes().splitlines(keepends=True)[:-1]))
    (half / "snapshot.safetensors").unlink()
    with subprocess.Popen([sys.executable, "-c", HOLDER, half / folder_lock.WRITER], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline().strip() == b"locked"
        refused(fl.open_run(half).resume, BUSY)
        assert find(half)[0].state == "going on"
        holder.kill()
    assert find(half)[0].state == "cut off"
    assert fl.open_run(half).resume(progress=False).status == "finished"


def test_simultaneous_starts_get_a_folder_each(six_rounds, tmp_path):
    folders = together(8, lambda i: RunFolder.create(tmp_path / "runs/x", six_rounds.changed(seed=i), numbered=True))
    assert [folder.experiment().seed for folder in folders] == list(range(8))

    def start(seed):
        with suppress(fl.BadInput):
            return RunFolder.create(tmp_path / "named", six_rounds.changed(seed=seed)) and seed

    winners = [seed for seed in together(8, start) if seed is not None]
    assert winners == [fl.open_run(tmp_path / "named").experiment.seed]


@pytest.mark.parametrize("start", [lambda e: fl.run(e).path, lambda e: fl.run(e, seeds=2).path.parent,
                                   lambda e: list(fl.steps(e))[0].path], ids=["run", "seeds", "steps"])
def test_a_name_that_is_taken_at_the_last_moment(start, six_rounds, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("runs").mkdir()
    theirs = []

    def taken(draft, path, real=folder_lock.put_in_place):
        if not theirs:
            path.mkdir()
            (path / "theirs").touch()
            theirs.append(path)
        real(draft, path)

    monkeypatch.setattr(folder_lock, "put_in_place", taken)
    assert start(six_rounds.changed(rounds=1)).name == f"{theirs[0].name}-2"
    assert os.listdir(theirs[0]) == ["theirs"]


def test_a_tilde_is_the_home_folder(six_rounds, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path / "home"))
    short = six_rounds.changed(rounds=1)
    fl.run(short, "~/one"), fl.run(short, "~/many", seeds=2), list(fl.steps(short, "~/stepped"))
    assert fl.open_run("~/one").resume(rounds=2).path == tmp_path / "home/one"
    assert len(fl.open_run("~/many").replicates) == 1 and len(fl.list_runs("~")) == 4
    assert [path.name for path in tmp_path.iterdir()] == ["home"]
