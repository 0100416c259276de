"""Runs that older versions wrote open as they were, and do not train further."""

import json
import re
import runpy
import shutil
import zipfile
from functools import partial
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded, Warned, from_json
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.version import REVISION, __version__
from fedlab_widgets.runs import session
from fedlab_widgets.runs.run import Run, resume
from fedlab_widgets.runs.store import replay
from fedlab_widgets.runs.store.event_log import line_of
from fedlab_widgets.runs.store.placement import as_described
from fedlab_widgets.stored.migration import migrated
from tests.marks import slow_except

WRITTEN = sorted(Path(__file__).parent.glob("written_by_*/*.zip"))
NAMES = [f"{path.parent.name}/{path.stem}" for path in WRITTEN]
FIRST = Path(__file__).parent / "written_by_0_1"
LATER = Path(__file__).parent / "written_since_0_3"
ARCHIVES = {f"{path.parent.name}/{path.name.removesuffix('.tar.xz')}": path for path in sorted(LATER.glob("*/*.xz"))}
NOTE = (f"version 0.1.0 of FedLab Widgets began this run, and version {__version__} resumed it: the last digits "
        "of recomputed rounds may differ")
# What a notebook imports before it defines parts of its own.
IMPORTS = """
import torch
from sklearn.datasets import load_digits
import fedlab_widgets as fl
from fedlab_widgets import Aggregate, Classification, View
from fedlab_widgets.core.data.client_data import Data
"""


@pytest.fixture(scope="module")
def scripts():
    """The scripts that wrote the runs, by folder, with their own parts defined as they were then."""
    before = fl.catalogue()
    yield {path.parent: runpy.run_path(str(path)) for path in (FIRST / "write.py", LATER / "write.py")}
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


@pytest.fixture
def unpacked(tmp_path, monkeypatch):
    """unpacked(archive): the runs in it lie in the current folder."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "120")   # of the terminal that `fedlab show` printed to

    return lambda path: shutil.unpack_archive(path, tmp_path)


def lines(folder):
    """The whole lines of the record."""
    raw = (Path(folder) / "events.jsonl").read_bytes()
    return raw[:raw.rfind(b"\n") + 1]


def reported_runs():
    """The entries of an archive's said.json. A row's finished runs are alike, so only one of them is listed."""
    found = {}
    for folder, then in json.loads(Path("said.json").read_text("utf-8")).items():
        row = Path(folder).parts[1:-1]
        found[row if then["status"] == "finished" else folder] = folder, then
    return found.values()


def rewrite(folder, change):
    """Change the events of a record, each a dictionary."""
    found = [json.loads(line) for line in lines(folder).splitlines()]
    for event in found:
        change(event)
    (Path(folder) / "events.jsonl").write_text("".join(json.dumps(event) + "\n" for event in found), "utf-8")


def with_revision(folder, revision):
    """Make a run of today look like one that began with an earlier revision."""
    events = fl.open_run(folder).events
    events[0].settings["revision"] = revision
    (Path(folder) / "events.jsonl").write_bytes(b"".join(map(line_of, events)))


def figures(text):
    """The numbers in it."""
    return set(re.findall(r"\d(?:[\d.,]*\d)?", text))


def built(code, names):
    """The experiment that exported code builds, given the user's classes."""
    exec(code.removesuffix("run = fl.run(experiment)\n"), scope := dict(names))
    assert "run" not in scope
    return scope["experiment"]


def by_this_version(event):
    if event["event"] == "Started":
        event["settings"]["fedlab_widgets"] = __version__
        del event["settings"]["torch"], event["settings"]["machine"]   # those of the tests may be others


def last_digits(event):
    """What another kernel may do to the readings of round 3, which follows the snapshot."""
    if event["event"] == "RoundEnded" and event["round"] == 3:
        event["update_norm"] *= 1 + 1e-12
    if event["event"] == "Evaluated" and event["round"] == 3:
        event["metrics"]["loss"] *= 1 + 1e-12


def assert_whole(run):
    """Every round once, and every reading once."""
    assert run.status == "finished"
    assert [e.round for e in run.events if isinstance(e, RoundEnded)] == list(range(1, run.experiment.rounds + 1))
    read = [(e.round, metric) for e in run.events if isinstance(e, Evaluated) for metric in e.metrics]
    assert len(read) == len(set(read)) and (run.experiment.rounds, "accuracy") in read


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:the last checkpoint is of round", "ignore:.*Without client= you get")
@pytest.mark.parametrize("path", WRITTEN, ids=NAMES)
def test_a_run_opens_as_it_was(scripts, unpacked, path, monkeypatch):
    """Every figure and weight; words may say them better."""
    unpacked(path)
    for folder, then in json.loads((FIRST / f"said/{path.stem}.json").read_text("utf-8")).items():
        keeps = isinstance(fl.open_run(folder).experiment.distribute, fl.LocalLayers)
        if keeps:   # there is no model of all, and 0.1.0 gave one that nobody had trained
            monkeypatch.setattr(Run, "model",
                                lambda run, client=0, model=Run.model, **how: model(run, client or 0, **how))
        now = json.loads(json.dumps(scripts[path.parent]["said"](folder)))
        for text in ("show", "methods_text"):
            assert figures(then.pop(text)) - figures(now.pop(text)) <= {"0"}   # a solver's residual, which went
        del then["code"]
        assert built(now.pop("code"), scripts[FIRST]) == fl.open_run(folder).experiment
        weights, weights_then = dict(now.pop("weights")), dict(then.pop("weights"))
        if keeps:
            assert now.pop("labels")[1:] == then.pop("labels")[1:] and weights.keys() == weights_then.keys()
            weights = weights_then
        clients = now["clients"]
        if "name" in clients["columns"]:   # which later versions say as well
            at = clients["columns"].index("name")
            for row in (clients["columns"], *clients["data"]):
                del row[at]
        at = then["history"]["columns"].index("epsilon") if "epsilon" in then["history"]["columns"] else None
        guarantees = fl.privacy_guarantees(fl.open_run(folder))
        if at and all(row[at] is None for row in then["history"]["data"]) and any(g.spent for g in guarantees):
            assert now["history"]["data"][-1][at] == pytest.approx(next(g.epsilon for g in guarantees if g.spent))
            for row in now["history"]["data"]:   # the history then left out what a part accounts for itself
                row[at] = None
        assert now == then
        assert weights == pytest.approx(weights_then, rel=1e-6, abs=1e-6)   # sums, which threads may order otherwise


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ARCHIVES)
def test_a_run_of_a_later_release_opens_as_it_was(scripts, unpacked, name):
    unpacked(ARCHIVES[name])
    for folder, then in reported_runs():
        run, now = fl.open_run(folder), scripts[LATER]["said"](folder)
        assert now["status"] == then["status"]
        for table in ("history", "clients"):   # later versions may add columns, or fill empty ones
            filled = {column: values for column, values in then[table].items() if set(values.values()) != {None}}
            if "epsilon" in filled:   # recomputed on opening, with an FFT whose last digits depend on the processor
                filled["epsilon"] = pytest.approx(filled["epsilon"], rel=1e-9)
            assert {column: now[table][column] for column in filled} == filled
        assert now["weights"] == pytest.approx(then["weights"], rel=1e-6, abs=1e-6)
        assert built(now["code"], scripts[LATER]) == run.experiment
        if name >= "0.6":   # only the names in the JSON have changed since
            stored = json.loads(Path(folder, "spec.json").read_text("utf-8"))
            assert json.loads(run.experiment.to_json()) == migrated(stored)


def runs_in(folder):
    return sorted(file.parent for file in Path(folder).rglob("events.jsonl"))


def files_in(folder):
    return {file: file.read_bytes() for file in Path(folder).rglob("*") if file.is_file() and file.suffix != ".lock"}


KILLED = {**{name: path for name, path in zip(NAMES, WRITTEN, strict=True) if "sweep" not in name},
          **{name: path for name, path in ARCHIVES.items() if "sweep" not in name}}


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", slow_except(KILLED, "0.7.0/dp-sgd"))
def test_a_run_neither_resumes_nor_branches_and_stays_as_it_is(scripts, unpacked, refused, name):
    """Today's code would train a private run of 0.7 with less noise than its record states."""
    unpacked(KILLED[name])
    before = files_in(".")
    for run in map(fl.open_run, runs_in("killed")):
        if run.status != "finished":
            refused(run.resume, "fl.open_run", "fl.run(")
    finished = fl.open_run(runs_in("finished")[0])
    with pytest.raises(fl.BadInput, match="fl.open_run|start a new run"):
        finished.resume(rounds=finished.experiment.rounds + 1)
    with pytest.raises(fl.BadInput, match="fl.open_run"):
        finished.branch(1, out="branch")
    assert files_in(".") == before


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ["0.3.0/adamw", "0.5.0/clipped", "0.6.0/own_method", "0.7.0/dp-sgd"])
def test_the_advice_to_train_it_again_works(scripts, unpacked, name):
    unpacked(ARCHIVES[name])
    assert_whole(fl.run(fl.open_run("killed").experiment, "again", progress=False))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", [name for name in ARCHIVES if "sweep" in name])
def test_a_sweep_opens_and_is_not_continued(scripts, unpacked, refused, name):
    unpacked(ARCHIVES[name])
    before = files_in(".")
    for folder in ("finished", "killed"):
        refused(partial(scripts[LATER]["work"], name.partition("/")[2], folder), "fl.open_sweep")
    data = fl.open_sweep("finished").data
    assert list(data.accuracy) == [fl.open_run(Path("finished", each)).reported["accuracy"] for each in data.folder]
    assert len(data) > 1 and files_in(".") == before


def in_this_revision(event):
    """As if another version had trained like this one, so that its run may continue."""
    if event["event"] == "Started":
        event["settings"]["revision"] = REVISION


def test_what_another_version_recorded_stays_where_the_last_digits_differ(unpacked):
    unpacked(FIRST / "scaffold.zip")
    rewrite("killed", in_this_revision)
    rewrite("killed", last_digits)
    before, history = lines("killed"), fl.open_run("killed").history
    with pytest.warns(UserWarning, match="version 0.1.0 .* began this run"):
        run = resume("killed", progress=False)
    assert_whole(run)
    assert lines("killed").startswith(before)
    assert run.history[:len(history)].equals(history)


def test_rounds_that_this_version_recorded_are_held_against_it(unpacked):
    unpacked(FIRST / "scaffold.zip")
    rewrite("killed", in_this_revision)
    rewrite("killed", lambda event: (last_digits(event), by_this_version(event)))
    before = lines("killed")
    with pytest.raises(replay.Mismatch, match="round [23] came out differently"):   # 2: other kernels wrote it
        resume("killed", progress=False)
    assert lines("killed").startswith(before)


def test_a_second_resume_compares_only_the_rounds_of_its_own_version(unpacked, monkeypatch):
    """From the old snapshot after round 1: rounds 2 and 3 are the old version's, round 4 was recorded by this one."""
    unpacked(FIRST / "scaffold.zip")
    rewrite("killed", in_this_revision)
    with monkeypatch.context() as patch, pytest.warns(UserWarning, match="version 0.1.0"):
        patch.setattr(session.RunFolder, "keep", lambda *_, **__: None)
        resume("killed", progress=False, stop=lambda: b'"RoundEnded","round":4' in lines("killed"))
    compared = []
    monkeypatch.setattr(replay, "_check_equal", lambda event, recorded, old=replay._check_equal: (
        compared.append((type(event).__name__, event.round)), old(event, recorded)))
    with pytest.warns(UserWarning, match="version 0.1.0"):
        run = resume("killed", progress=False)
    assert_whole(run)
    assert compared == [("Warned", 0), ("RoundEnded", 4), ("Evaluated", 4)]
    assert [e.text for e in run.events if isinstance(e, Warned)].count(NOTE) == 1


def test_readings_that_the_older_version_did_not_have_change_no_recorded_round(unpacked):
    def fewer(event):
        if event["event"] == "Evaluated":
            event["metrics"].pop("loss", None)

    unpacked(FIRST / "fedavg.zip")
    rewrite("killed", in_this_revision)
    rewrite("killed", fewer)
    with pytest.warns(UserWarning, match="version 0.1.0"):
        run = resume("killed", progress=False)
    assert_whole(run)
    assert list(run.history.loss.notna()) == [False, False, False, True, True]


@pytest.mark.slow
def test_parts_of_ones_own_come_back_from_the_source_that_the_folder_keeps(unpacked):
    unpacked(FIRST / "own_part.zip")
    rewrite("killed", in_this_revision)
    for slot, name in (("task", "few_digits"), ("aggregate", "halved")):
        _CATALOGUE[slot].pop(name, None)
    with pytest.raises(fl.BadInput, match="the source of task.few_digits, aggregate.halved is kept in .*sources.json"):
        resume("killed", progress=False)
    for source in json.loads(Path("killed/sources.json").read_text("utf-8")).values():
        exec(IMPORTS + source.replace("def shows(", "def views("), {"__name__": "__main__"})
    with pytest.warns(UserWarning, match="version 0.1.0"):
        assert_whole(resume("killed", progress=False))


def test_the_recorded_settings_give_the_executor_that_wrote_them():
    found = [{"executor": "ray", "path": "fused", "chunk": 4, "address": None, "num_cpus": 1, "num_gpus": 0}]
    for path in WRITTEN:
        with zipfile.ZipFile(path) as file:
            starts = [file.read(name).decode().splitlines()[0] for name in file.namelist() if "events.jsonl" in name]
        found += [from_json(line).settings for line in starts]
    assert {(settings["executor"], settings["path"]) for settings in found} == {
        ("ray", "fused"), ("stacked", "fused"), ("stacked", "vmap"), ("one by one", "one net at a time")}
    for settings in found:
        described = as_described(settings).describe()
        assert described == {name: settings[name] for name in described}
    assert as_described(found[0], here=True) == fl.Stacked(4, "fused")
