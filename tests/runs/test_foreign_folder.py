"""Someone else's run folder is data: it cannot make us write elsewhere, contact an address, or run its text."""

import ast
import codecs
import json
import os
import random
import shutil
import socket
from contextlib import suppress

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store import event_log, placement
from fedlab_widgets.runs.store.folder_lock import ABOUT_WRITER, WRITER
from fedlab_widgets.runs.store.run_folder import FILES, RunFolder

pytestmark = pytest.mark.slow

NAMES = [*FILES, *(f"{name}.part" for name in FILES), WRITER, ABOUT_WRITER]


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def rewrite(folder, change):
    """Edit the events, and drop the checksums as the oldest versions did."""
    events = [json.loads(line) for line in (folder / "events.jsonl").read_text("utf-8").splitlines()]
    for event in events:
        del event["crc32"]
    change(events)
    (folder / "events.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events), "utf-8")


@pytest.mark.skipif(os.name != "posix", reason="links need privileges on Windows")
@pytest.mark.parametrize("seed", range(3))
def test_nothing_is_written_through_a_link(seed, half, whole, tmp_path, facts):
    draw, outside = random.Random(seed), tmp_path / "outside"
    outside.mkdir()
    for name in NAMES:
        path, target, hard = half / name, outside / name, draw.random() < 0.3
        if draw.random() < 0.3:
            continue
        if path.exists():
            path.rename(target)
        elif name not in FILES and (hard or draw.random() < 0.5):
            target.write_text("my notes")
        path.hardlink_to(target) if hard and target.exists() else path.symlink_to(target)
    before = contents(outside)
    assert fl.list_runs(half).state[0] == "stopped"
    fl.open_run(half).tell(title="seen")
    assert fl.open_run(half).resume(progress=False).about.title == "seen" and facts(half) == facts(whole.path)
    fl.open_run(half).resume(rounds=7)
    assert RunFolder(half).delete() == [] and contents(outside) == before


@pytest.mark.skipif(os.name != "posix", reason="links need privileges on Windows")
def test_a_replicate_that_is_a_link_is_only_read(half, tmp_path, refused):
    (tmp_path / "theirs").mkdir()
    (tmp_path / "theirs/seed-0").symlink_to(half)
    before, run = contents(half), fl.open_run(tmp_path / "theirs")
    assert len(run.history) == 3
    refused(run.resume, "is a link", str(half))
    refused(lambda: run.tell(title="x"), "is a link")
    assert contents(half) == before


def test_a_recorded_address_is_not_contacted(half, refused, monkeypatch):
    monkeypatch.setattr(placement, "_NAMED_CLUSTERS", [])
    monkeypatch.delenv("RAY_ADDRESS", raising=False)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        recorded = {"executor": "ray", "address": address, "num_cpus": 1, "num_gpus": 0}
        rewrite(half, lambda events: events[0]["settings"].update(recorded))
        for how in ({}, {"rounds": 9}, {"chunk": 2}, {"device": "cpu"}):
            refused(lambda how=how: fl.open_run(half).resume(**how), address, "--cluster", "here=True")
        assert fl.open_run(half).resume(here=True, progress=False).status == "finished"
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()
    assert placement.cluster_to_resume_on(recorded, fl.Ray(address)) is None   # None: as recorded
    assert placement.cluster_to_resume_on(recorded, fl.Ray(address, chunk=3)).chunk == 3
    placement.remember_cluster(fl.Ray(address))
    assert placement.cluster_to_resume_on(recorded, None) is None


def places(value, path=()):
    """The path of every scalar in a JSON value; of a list, only in its first entry."""
    if isinstance(value, (dict, list)):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value[:1]):
            yield from places(inner, (*path, key))
    else:
        yield path, value


def put(value, path, new):
    for key in path[:-1]:
        value = value[key]
    value[path[-1]] = new


@pytest.fixture(scope="module")
def grouped():
    x = np.random.default_rng(0).normal(size=(80, 2))
    task = fl.from_arrays(x, x[:, 0] > 0, group=x[:, 1] > 0, client=np.array(["a", "b"] * 40), name="mine")
    return fl.Experiment(task=task, net=fl.Logistic(), rounds=1, distribute=fl.LocalLayers(layers=("*.bias",)))


def test_no_text_of_a_spec_becomes_code(grouped):
    draw, checked = random.Random(0), 0
    breaks = ["\n", "\r", "\r\n", "\x0c", "\x00", "\u2028", '"', "'", '"""', "\\", "\\\n", '")\n', "\x85"]
    for path, value in places(json.loads(grouped.to_json())):
        for text in draw.sample(breaks, 5) if isinstance(value, str) and path[-1] != "part" else ():
            spec = json.loads(grouped.to_json())
            put(spec, path, f"x{text}injected{text}")
            with suppress(fl.BadInput):
                code = fl.Experiment.from_json(json.dumps(spec)).to_python()
                assert "injected" not in [getattr(node, "id", "") for node in ast.walk(ast.parse(code))], path
                assert not any(line.startswith("injected") for line in code.splitlines()), path
                checked += 1
    assert checked >= 20


def test_no_text_of_a_record_becomes_markup(grouped, tmp_path):
    run = fl.run(grouped, tmp_path / "run")
    events, shown = [json.loads(line) for line in (run.path / "events.jsonl").read_text("utf-8").splitlines()], 0
    for number, event in enumerate(events):
        paths = [path for path, _ in places(event) if path != ("crc32",)]
        for path in random.Random(number).sample(paths, min(len(paths), 25)):
            folder = shutil.copytree(run.path, tmp_path / "theirs", dirs_exist_ok=True)
            rewrite(folder, lambda events, place=(number, *path): put(events, place, "<injected>"))
            with suppress(fl.BadInput):
                assert "<injected" not in fl.open_run(folder)._repr_html_(), path
                shown += 1
    assert shown >= 10


@pytest.mark.parametrize("convert", [
    lambda raw: raw.replace(b"\n", b"\r\n"), lambda raw: raw.replace(b"\n", b"\r"), lambda raw: codecs.BOM_UTF8 + raw,
    lambda raw: raw.decode().replace("\n", "\r\n").encode("utf-16"), lambda raw: raw[:-1], lambda raw: raw + b"\n \n",
], ids=["crlf", "cr", "bom", "utf-16", "no final newline", "blank lines"])
def test_a_log_that_went_through_git_or_an_editor(convert, half, whole, facts, same_bits):
    log, events = half / "events.jsonl", fl.open_run(half).events
    log.write_bytes(convert(log.read_bytes()))
    assert fl.open_run(half).events == events
    assert fl.list_runs(half).loc[0, ["state", "rounds"]].tolist() == ["stopped", 3]
    with pytest.raises(ValueError, match=r"line 1 \(its checksum is wrong"):
        event_log.parse(convert(event_log.line_of(events[0]).replace(b'"rounds":6', b'"rounds":7') + b"{}\n"))
    fl.open_run(half).resume(progress=False)
    assert facts(half) == facts(whole.path) and same_bits(half, whole.path)


@pytest.mark.parametrize("place", ["", "ada", "ada/runs", "ben/many", "ada/runs/first/figures"])
def test_a_stray_spec_hides_no_run(place, whole, tmp_path):
    runs = ["ada/runs/first", "ada/runs/first/inside", "ben/many/seed-0", "ben/many/seed-1"]
    for name in runs:
        shutil.copytree(whole.path, tmp_path / name)
    (tmp_path / "ada/runs/first/figures").mkdir()
    (tmp_path / "ada/runs/first/figures/loss.svg").touch()
    shutil.copy(whole.path / "spec.json", tmp_path / place)
    assert sorted(fl.list_runs(tmp_path).folder) == [str(tmp_path / name) for name in runs]
    assert len(fl.open_run(tmp_path / "ben/many").replicates) == 1
