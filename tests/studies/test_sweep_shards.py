"""Shards fill one folder with the results of the whole sweep, and `fl.open_sweep` reads them without training."""

import errno
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from pandas.testing import assert_frame_equal

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.core.errors import DiskProblem
from fedlab_widgets.core.events import RoundEnded, Started
from fedlab_widgets.runs import progress

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=2,
                     local=fl.SGD(batch=512), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
AXES, TUNE = {"method": [fl.FedAvg(), fl.FedProx()]}, {"tune": {"local.lr": [0.01, 1]}, "tune_seeds": 1}
OLD, SCALE = Path(__file__).parents[1] / "runs", {"by": 1}
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:the best value", "ignore:Incomplete")]


def sweep(out, **changes):
    return fl.sweep(**{"experiment": BASE, "axes": AXES, "seeds": 2, "out": out, "workers": 1} | changes)


def assert_same(one, other):
    assert_frame_equal(one.data.drop(columns="seconds"), other.data.drop(columns="seconds"), check_exact=True)
    assert (one.to_latex(), one.marks, one.missing) == (other.to_latex(), other.marks, {})
    assert one.trials is other.trials or one.trials.equals(other.trials)


def files(folder):
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*") if path.is_file()}


@pytest.fixture(scope="module")
def whole(tmp_path_factory):
    return sweep(tmp_path_factory.mktemp("whole"))


@pytest.mark.parametrize("count, more", [
    (5, {}), (2, TUNE), (2, {"experiment": BASE.changed(net=fl.MLP()), "tune": {"net.hidden": [(2,), (4, 4)]},
                             "tune_seeds": 1, "axes": {"method": ["fedsgd"]}}),
    pytest.param(2, TUNE | {"workers": 2}, marks=pytest.mark.release)])
@pytest.mark.filterwarnings("ignore:.*is marked")
def test_shards_one_after_another_equal_the_sweep(tmp_path, count, more):
    for index in reversed(range(count)):
        last = sweep(tmp_path / "shards", shard=(index, count), **more)
        assert bool(last.missing) == bool(index) and last.to_csv() and len(last.table()) == len(last.axes["method"])
    assert_same(last, expected := sweep(tmp_path / "whole", **more))
    before = files(moved := last.path.rename(tmp_path / "moved"))
    assert_same(opened := fl.open_sweep(moved), expected)
    assert opened.charts("loss", "curves") == expected.charts("loss", "curves") and files(moved) == before


def job(*words):
    return subprocess.Popen([sys.executable, Path(__file__).with_name("shard_script.py"), *map(str, words)])


@pytest.mark.release
def test_concurrent_and_killed_processes_and_a_reader_without_their_classes(tmp_path):
    assert job(tmp_path / "whole", 0, 0).wait() == 0
    for write in ("sweep.json", "seed-1000", "snapshot.safetensors", "results-*", "Only*/*/seed-0/snapshot.*"):
        assert job(tmp_path / "killed", 0, 2, write).wait() not in (0, 1)
        assert write == "sweep.json" or fl.open_sweep(tmp_path / "killed").missing
    for name, count in (("killed", 2), ("together", 3)):
        assert not any([each.wait() for each in [job(tmp_path / name, index, count) for index in range(count)]])
        found = fl.open_sweep(tmp_path / name)
        assert (found.data.drop(columns="seconds").to_csv() + found.trials.to_csv() + found.to_latex()
                + found.methods_text().split(" took ")[0] + found.figure("epsilon", kind="curves").data.to_csv()
                ) == (tmp_path / "whole/expected.txt").read_text("utf-8")
    runs = [fl.Run(spec.parent) for spec in found.path.rglob("spec.json")]
    assert [sum(isinstance(event, Started) for event in run.events) for run in runs] == [1] * 8


def test_unfinished_and_damaged_runs_count_as_missing(whole, tmp_path):
    out = shutil.copytree(whole.path, tmp_path / "copy")
    log = out / "FedAvg/seed-1/events.jsonl"
    log.write_bytes(b"".join(log.read_bytes().splitlines(True)[:3]))
    shutil.rmtree(out / "FedProx/seed-0")
    (out / "FedProx/seed-1/events.jsonl").write_text("no\nevents\n")
    (out / "FedAvg/results-seed-0.json").write_text("{")
    with pytest.warns(UserWarning, match="3 of 4"):
        found = fl.open_sweep(out)
    assert found.table()[["n", "missing"]].values.tolist() == [[1, 1], [0, 2]] and "n = 1" in found.to_csv()
    assert found.table()["mean"][0] == whole.data.accuracy[0]
    for text in (found.to_latex(), found.methods_text(), found.charts("loss", "curves")[0].note):
        assert "3 of 4" in text


@pytest.mark.parametrize("changes, named", [
    ({"seeds": 3}, "seeds"), ({"axes": {"method": AXES["method"][::-1]}}, "method"), (TUNE, "tune"),
    ({"axes": {"method": [fl.FedAvg(), fl.FedProx(mu=1)]}}, "mu|method"), ({"axes": {"local.lr": [1]}}, "axes"),
    ({"experiment": BASE.changed(rounds=3)}, "rounds"), ({"experiment": BASE.changed(seed=1)}, "seeds"),
    ({"experiment": BASE.changed(attack=fl.SignFlip(malicious=(0,)))}, "attack")])
def test_a_shard_that_disagrees_changes_nothing(tmp_path, changes, named):
    sweep(tmp_path, shard=(4, 5))
    before = files(tmp_path)
    with pytest.raises(fl.BadInput, match=f"about .*({named})"):
        sweep(tmp_path, shard=(1, 5), **changes)
    assert files(tmp_path) == before


def test_a_shard_with_edited_code_disagrees(tmp_path, monkeypatch):
    class Scaled(fl.Method):
        def before(self, server):
            assert SCALE["by"]

    sweep(tmp_path, axes={"method": [Scaled()]}, shard=(0, 2))
    monkeypatch.setitem(SCALE, "by", 2)
    with pytest.raises(fl.BadInput, match="code of Scaled"):
        sweep(tmp_path, axes={"method": [Scaled()]}, shard=(1, 2))


def test_a_sweep_is_extended_with_or_without_shards(whole, tmp_path):
    sweep(tmp_path, axes={"method": [fl.FedAvg()]}, seeds=1, shard=(0, 2))
    first = files(tmp_path / "FedAvg/seed-0")
    assert sweep(tmp_path, seeds=1, shard=(0, 2)).missing
    sweep(tmp_path)
    with pytest.raises(fl.BadInput):
        sweep(tmp_path, experiment=BASE.changed(rounds=1))
    assert_same(fl.open_sweep(tmp_path), whole)
    assert files(tmp_path / "FedAvg/seed-0") == first


@pytest.mark.parametrize("name", ["sweep.json", "results-seed-1.json", "seed-1/snapshot.safetensors"])
def test_the_same_call_resumes_after_a_full_disk(whole, tmp_path, monkeypatch, name):
    def full(draft, path, replace=os.replace):
        if path.match(name):
            raise OSError(errno.ENOSPC, "No space left on device")
        replace(draft, path)

    with monkeypatch.context() as patch, pytest.raises(DiskProblem, match=r"full;[^.]*\. Finished runs are kept"):
        patch.setattr(os, "replace", full)
        sweep(tmp_path)
    kept = files(tmp_path / "FedAvg/seed-0")
    assert_same(sweep(tmp_path), whole)
    assert kept.items() <= files(tmp_path).items()


def test_bad_input(whole, tmp_path):
    for shard in ((2, 2), (-1, 2), (0, 0), "0/2", 1, (0.0, 2), ("0", "2"), (False, True), (0, 1, 2)):
        with pytest.raises(fl.BadInput, match="shard"):
            sweep(tmp_path, shard=shard)
    run = whole.path / "FedAvg/seed-0"
    for call, argument, named in ((fl.open_sweep, run, "open_run"), (fl.open_sweep, run.parent, "open_run"),
                                  (fl.open_run, whole.path, "open_sweep"), (fl.open_sweep, None, "folder"),
                                  (fl.open_sweep, tmp_path, "out"), (sweep, run, "out"),
                                  (lambda out: sweep(out, shard=(0, 1)), None, "out")):
        with pytest.raises(fl.BadInput, match=named):
            call(argument)
    good = json.loads((whole.path / "sweep.json").read_text())
    edits = {"version": 2}, {"seeds": "x"}, {"combinations": []}, {"tuned": {"a": []}}
    for text in ("", "[]", "{}", *(json.dumps(good | edit) for edit in edits)):
        (tmp_path / "sweep.json").write_text(text)
        for call in (fl.open_sweep, sweep):
            with pytest.raises(fl.BadInput, match="sweep.json"):
                call(tmp_path)


@pytest.mark.parametrize("archive, axes", [
    ("written_by_0_1/sweep.zip", ["aggregate"]), ("written_since_0_3/0.6.0/sweep_tuned.tar.xz", ["method"]),
    ("written_since_0_3/0.5.0/sweep_methods_by_lr.tar.xz", ["method", "local.lr"])])
def test_sweeps_of_earlier_releases_open(tmp_path, archive, axes):
    shutil.unpack_archive(OLD / archive, tmp_path)
    with pytest.warns(UserWarning):
        found, killed = fl.open_sweep(tmp_path / "finished"), fl.open_sweep(tmp_path / "killed")
    assert [*found.axes] == axes and killed.missing and not found.missing and found.charts("loss", "curves")
    assert [*found.data.loss] == [fl.Run(found.path / at).history.loss.iloc[-1] for at in found.data.folder]


def test_any_history_column_and_the_metrics_of_a_setting(tmp_path):
    settings = [fl.NoisyLabels(of=BASE.partition), fl.ClassIncremental(every=1, of=BASE.partition)]
    found = sweep(tmp_path, axes={"method": [fl.FedAvg()], "partition": settings}, seeds=1, **TUNE)
    assert found.table(formatted=True).shape == (2, 5) and [*found.table().forgetting.notna()] == [False, True]
    assert found.describe("forgetting").higher_is_better is False and len(found.charts("forgetting", "curves")) == 1
    history = fl.Run(tmp_path / found.data.folder[1]).history
    expected = {**history.iloc[-1].dropna().drop("seconds"), **history[["bytes_up", "bytes_down"]].sum()}
    for name, value in expected.items():
        assert found.table(name)["mean"][1] == value and found.charts(name, "curves")


def test_time_left_counts_only_rounds_trained_now(whole, monkeypatch):
    second = [event for event in fl.Run(whole.path / "FedAvg/seed-0").events if isinstance(event, RoundEnded)][1]
    monkeypatch.setattr(progress.time, "monotonic", lambda: 0)
    left = progress.TimeLeft({"reused": 10, "resumed": 10, "new": 5})
    left.note("reused", None)
    assert left.seconds is None
    monkeypatch.setattr(progress.time, "monotonic", lambda: 3)
    left.note("resumed", second)
    assert left.seconds == 3 * (8 + 5)


def test_the_command_line(whole, tmp_path, capsys):
    (spec := tmp_path / "base.json").write_text(BASE.to_json())
    words = ["sweep", str(spec), "--axis", "method=fedavg,fedprox", "--seeds", "2", "--out", str(tmp_path / "out")]
    assert [_status([*words, "--shard", shard]) for shard in ("2/2", "x", "8/9", "0/2", "1/2")] == [2, 2, 0, 0, 0]
    assert _status(["sweep"]) == _status([*words, "--axis", "rounds"]) == 2 and "left" in capsys.readouterr().err
    assert _status(["show", words[-1]]) == 0 and whole.summary().text(("FedProx",)) in capsys.readouterr().out
