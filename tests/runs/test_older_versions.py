"""Runs that older versions wrote open as they were, and killed ones go on to their end."""

import json
import re
import runpy
import shutil
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest
import torch
from safetensors.torch import load

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.events import Evaluated, RoundEnded, Started, Warned, from_json
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.types import Memory
from fedlab_widgets.core.version import __version__
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.task.arrays import kept_like
from fedlab_widgets.runs import preparation, run_settings, session
from fedlab_widgets.runs.run import Run, resume
from fedlab_widgets.runs.store import replay
from fedlab_widgets.runs.store.placement import as_described
from fedlab_widgets.studies.sweep import sweep

WRITTEN = sorted(Path(__file__).parent.glob("written_by_*/*.zip"))
NAMES = [f"{path.parent.name}/{path.stem}" for path in WRITTEN]
FIRST = Path(__file__).parent / "written_by_0_1"
LATER = Path(__file__).parent / "written_since_0_3"
ARCHIVES = {f"{path.parent.name}/{path.name.removesuffix('.tar.xz')}": path for path in sorted(LATER.glob("*/*.xz"))}
NOTE = (f"version 0.1.0 of FedLab Widgets began this run, and version {__version__} resumed it: the last digits "
        "of recomputed rounds may differ")
# What a notebook of version 0.1.0 imported before it defined parts of its own.
IMPORTS = """
import torch
from sklearn.datasets import load_digits
import fedlab_widgets as fl
from fedlab_widgets.shards import Data
from fedlab_widgets.slots import Aggregate, Classification
from fedlab_widgets.types import View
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


def figures(text):
    """The numbers in it."""
    return set(re.findall(r"\d(?:[\d.,]*\d)?", text))


def built(code, names):
    """The experiment that exported code builds, given the user's classes."""
    exec(code.removesuffix("run = fl.run(experiment)\n"), scope := dict(names))
    assert "run" not in scope
    return scope["experiment"]


def with_former_default(e):
    if dict(e.task).get("keep_rows", False) is None:
        e = e.changed(task=e.task.model_copy(update={"keep_rows": True}))
    if "local.epochs" in e.automatic:
        e = e.changed(**{"local.epochs": 1})
    if e.local.corrections == (fl.ControlVariate(),):
        e = e.changed(**{"local.correct.0.weighted": False, "aggregate.weights": "uniform"})
    if e.local.protected_unit and dict(e.local).get("clip") == fl.PrivateSGD().clip:
        e = e.changed(**{"local.clip": 1})
    if e.personalise == fl.OwnModel():
        e = e.changed(**{"personalise.mu": 0.1})
    return e.changed(**{"evaluate.test_personalised": "always"}) if e.own_models else e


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
@pytest.mark.filterwarnings("ignore:the last checkpoint is of round", "ignore:.*Without client= you get",
                            "ignore:with these changes, the recipe")
@pytest.mark.parametrize("path", WRITTEN, ids=NAMES)
def test_a_run_opens_as_it_was(scripts, unpacked, path, monkeypatch):
    """Every figure and weight; words may say them better."""
    unpacked(path)
    for folder, then in json.loads((FIRST / f"said/{path.stem}.json").read_text("utf-8")).items():
        keeps = isinstance(fl.open_run(folder).experiment.distribute, fl.KeepLayers)
        if keeps:   # there is no model of all, and 0.1.0 gave one that nobody had trained
            monkeypatch.setattr(Run, "model",
                                lambda run, client=0, model=Run.model, **how: model(run, client or 0, **how))
        now = json.loads(json.dumps(scripts[path.parent]["said"](folder)))
        for text in ("show", "methods_text"):
            assert figures(then.pop(text)) - figures(now.pop(text)) <= {"0"}   # a solver's residual, which went
        e, code = fl.open_run(folder).experiment, then.pop("code")
        assert built(now.pop("code"), scripts[FIRST]) == e
        if not (getattr(e.privatise, "delta", 0) is None or getattr(e.local, "nested", True) is False
                or e.name in ("fedper", "private-bandits")):   # their code relied on a default that has changed since
            assert dict(with_former_default(built(code, scripts[FIRST]))) == dict(e)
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


def assert_killed_run_finishes(scripts, unpacked, path):
    unpacked(path)
    events = sorted(file.parent for file in Path("killed").rglob("events.jsonl"))
    before = {folder: (lines(folder), fl.open_run(folder).status) for folder in events}
    assert "incomplete" in {status for _, status in before.values()}
    if path.stem == "sweep":
        script = scripts[path.parent]
        found = sweep(script["FAMILIES"]["sweep"](), script["AXES"], seeds=1, out="killed", progress=False)
        assert list(found.data.status) == ["finished", "finished"]
    else:
        fl.open_run("killed").resume(progress=False)
    for folder, (recorded, status) in before.items():
        assert lines(folder).startswith(recorded)
        run, undisturbed = fl.open_run(folder), fl.open_run(Path("finished", *folder.parts[1:]))
        assert_whole(run)
        assert [e.text for e in run.events if isinstance(e, Warned)].count(NOTE) == (status == "incomplete")
        for column in ("bytes_up", "bytes_down", "trips", "time"):
            assert list(run.history[column]) == list(undisturbed.history[column])
        if path.stem != "frl":   # see the two tests of a killed ranking run
            assert list(run.history.loss) == pytest.approx(list(undisturbed.history.loss), rel=1e-3, nan_ok=True)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("path", [FIRST / f"{name}.zip" for name in ("dp-fedavg", "own_part", "seeds", "sweep")],
                         ids=lambda path: path.stem)
def test_a_killed_run_goes_on_to_its_end(scripts, unpacked, path):
    assert_killed_run_finishes(scripts, unpacked, path)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("path", WRITTEN, ids=NAMES)
def test_every_killed_run_goes_on_to_its_end(scripts, unpacked, path):
    assert_killed_run_finishes(scripts, unpacked, path)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_a_killed_ranking_run_ends_with_exactly_the_stored_model_in_float64(unpacked):
    """FRL's masks and ranks are discontinuous: in float32, another processor's rounding flips one and so moves the loss
    by several per cent, with or without a resume. In float64 no score comes that close to its neighbour."""
    unpacked(FIRST / "frl-float64.zip")
    snapshot = fl.open_run("killed").tensor("model").clone()
    resumed = resume("killed", progress=False).tensor("model")
    assert torch.equal(resumed, fl.open_run("finished").tensor("model")) and not torch.equal(resumed, snapshot)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_a_killed_ranking_run_equals_this_processors_rounds_from_the_stored_tensors(unpacked):
    unpacked(FIRST / "frl.zip")
    stored, killed = load(Path("killed/snapshot.safetensors").read_bytes()), fl.open_run("killed")
    plan, executor = preparation.placed(killed.experiment, killed.events)
    state, model = begin(plan), stored.pop("model")
    server = Memory(shared={name.removeprefix("memory/server/shared/"): value for name, value in stored.items()})
    state = replace(state, model=model, memory=state.memory | {"server": server}, round=1)
    expected, _ = toy.run(plan, killed.experiment.rounds - 1, state, executor)
    assert torch.equal(resume("killed", progress=False).tensor("model"), expected.model)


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
        if not (name.startswith("0.5") and run.experiment.name == "fedper"):   # its recipe then named the layer "3.*"
            # Code that states no noise now gets the default target epsilon.
            code = then["code"].replace("PrivateSGD(", "PrivateSGD(epsilon=None, ")
            code = code.replace("AdamW(", "AdamW(steps=30, keep=True, ")   # it now has the defaults of Adam
            assert dict(with_former_default(built(code, scripts[LATER]))) == dict(run.experiment)
        if name >= "0.6":   # the JSON has not changed since
            assert json.loads(run.experiment.to_json()) == json.loads(Path(folder, "spec.json").read_text("utf-8"))


def kept_as(stored, new):
    """Earlier releases copied arrays into their run folders by default, and new runs do not."""
    return stored.model_copy(update={"task": kept_like(stored.task, new.task)})


def assert_like_the_undisturbed(folder):
    run, undisturbed = fl.open_run(folder), fl.open_run(Path("finished", *folder.parts[1:]))
    assert_whole(run)
    assert run.experiment == kept_as(undisturbed.experiment, run.experiment)
    for column in undisturbed.history.columns.intersection(["bytes_up", "bytes_down", "trips", "time"]):
        assert list(run.history[column]) == list(undisturbed.history[column])
    for column in undisturbed.history.columns.intersection(["loss", "update_norm", "epsilon", "norms"]):
        assert list(run.history[column]) == pytest.approx(list(undisturbed.history[column]), rel=1e-3, nan_ok=True)


def skip_with_older_pydantic():
    """Older versions of pydantic set this attribute on a user's class, which changes the class's fingerprint."""
    if "model_fields" in vars(fl.Method):
        pytest.skip("written with a later pydantic")


def runs_in(folder):
    return sorted(file.parent for file in Path(folder).rglob("events.jsonl"))


def assert_killed_run_resumes(scripts, unpacked, name):
    unpacked(ARCHIVES[name])
    before = lines("killed")
    assert fl.open_run("killed").status == "incomplete"
    fl.open_run("killed").resume(progress=False)
    assert lines("killed").startswith(before)
    assert_like_the_undisturbed(Path("killed"))
    # Fingerprints of users' classes include what the package sets on them, so a change to a base class can alter them.
    first, *_, last = (e.settings for e in fl.open_run("killed").events if isinstance(e, Started))
    assert last["code"] == first.get("code", {})


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ["0.3.0/adamw", "0.3.0/dp-sgd", "0.5.0/adam", "0.5.0/clipped", "0.6.0/plain",
                                  "0.6.0/own_method", "0.7.0/dp-sgd", "0.7.0/own_research_part"])
def test_a_killed_run_of_a_later_release_resumes(scripts, unpacked, name):
    assert_killed_run_resumes(scripts, unpacked, name)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", [name for name in ARCHIVES if "sweep" not in name])
def test_every_killed_run_of_a_later_release_resumes(scripts, unpacked, name):
    assert_killed_run_resumes(scripts, unpacked, name)


def assert_finished_sweep_is_reused(script, name):
    if name.endswith("sweep_methods"):
        skip_with_older_pydantic()
    before = {folder: lines(folder) for folder in runs_in("finished")}
    found = script["work"](name.partition("/")[2], "finished")
    assert {folder: lines(folder) for folder in runs_in("finished")} == before
    shown = [*found.data.folder, *(() if found.trials is None else found.trials.folder)]
    assert sorted(Path("finished", folder) for folder in shown) == [*before]


def assert_interrupted_sweep_resumes(script, name, monkeypatch):
    """A row that has begun keeps its experiment, also for the seeds that it lacks."""
    # Those seeds are new runs, in which DP-SGD would draw other batches than the archive's.
    monkeypatch.setattr("fedlab_widgets.parts.local.poisson_batches.draws_gaps", lambda world: False)
    before = {folder: (lines(folder), fl.open_run(folder).status) for folder in runs_in("killed")}
    assert [status for _, status in before.values()].count("incomplete") == 1
    found = script["work"](name.partition("/")[2], "killed")
    assert set(found.data.status) == {"finished"}
    assert [run.parts[1:] for run in runs_in("killed")] == [run.parts[1:] for run in runs_in("finished")]
    for folder, (recorded, status) in before.items():
        assert lines(folder) == recorded if status == "finished" else lines(folder).startswith(recorded)
    for folder in runs_in("killed"):
        if folder.parent in {begun.parent for begun in before}:
            assert_like_the_undisturbed(folder)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ["0.5.0/sweep_recipes", "0.6.0/sweep_methods", "0.6.0/sweep_private"])
def test_the_same_call_reuses_a_finished_sweep(scripts, unpacked, name):
    unpacked(ARCHIVES[name])
    assert_finished_sweep_is_reused(scripts[LATER], name)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ["0.3.0/sweep", "0.5.0/sweep_methods_by_lr", "0.6.0/sweep_in_tuning",
                                  "0.6.0/sweep_private", "0.7.0/sweep_named"])
def test_the_same_call_resumes_an_interrupted_sweep_from_its_stored_specs(scripts, unpacked, name, monkeypatch):
    unpacked(ARCHIVES[name])
    assert_interrupted_sweep_resumes(scripts[LATER], name, monkeypatch)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", [name for name in ARCHIVES if "sweep" in name])
def test_every_sweep_is_reused_and_resumed(scripts, unpacked, name, monkeypatch):
    unpacked(ARCHIVES[name])
    assert_finished_sweep_is_reused(scripts[LATER], name)
    assert_interrupted_sweep_resumes(scripts[LATER], name, monkeypatch)


def test_what_another_version_recorded_stays_where_the_last_digits_differ(unpacked):
    unpacked(FIRST / "scaffold.zip")
    rewrite("killed", last_digits)
    before, history = lines("killed"), fl.open_run("killed").history
    with pytest.warns(UserWarning, match="version 0.1.0 .* began this run"):
        run = resume("killed", progress=False)
    assert_whole(run)
    assert lines("killed").startswith(before)
    assert run.history[:len(history)].equals(history)


def test_rounds_that_this_version_recorded_are_held_against_it(unpacked):
    unpacked(FIRST / "scaffold.zip")
    rewrite("killed", lambda event: (last_digits(event), by_this_version(event)))
    before = lines("killed")
    with pytest.raises(replay.Mismatch, match="round [23] came out differently"):   # 2: other kernels wrote it
        resume("killed", progress=False)
    assert lines("killed").startswith(before)


def test_a_second_resume_compares_only_the_rounds_of_its_own_version(unpacked, monkeypatch):
    """From the old snapshot after round 1: rounds 2 and 3 are the old version's, round 4 was recorded by this one."""
    unpacked(FIRST / "scaffold.zip")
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
    rewrite("killed", fewer)
    with pytest.warns(UserWarning, match="version 0.1.0"):
        run = resume("killed", progress=False)
    assert_whole(run)
    assert list(run.history.loss.notna()) == [False, False, False, True, True]


@pytest.mark.slow
def test_parts_of_ones_own_come_back_from_the_source_that_the_folder_keeps(unpacked):
    unpacked(FIRST / "own_part.zip")
    for slot, name in (("task", "few_digits"), ("aggregate", "halved")):
        _CATALOGUE[slot].pop(name, None)
    with pytest.raises(fl.BadInput, match="the source of task.few_digits, aggregate.halved is kept in .*sources.json"):
        resume("killed", progress=False)
    for source in json.loads(Path("killed/sources.json").read_text("utf-8")).values():
        exec(IMPORTS + source, {"__name__": "__main__"})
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


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*so its row is marked", "ignore:each row of the method axis")
@pytest.mark.parametrize("axis", ["local.lr", "method"])
def test_a_stored_sweep_keeps_the_defaults_of_its_version(axis, tmp_path, monkeypatch):
    trees = fl.recipe("boosted-trees").changed(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1)
    axes = {axis: ["boosted-trees" if axis == "method" else 0.5]}
    with monkeypatch.context() as earlier:
        earlier.setattr(run_settings, "__version__", "0.6.0")
        stored = sweep(trees.changed(**{"net.binning": "legacy"}), axes, seeds=1, out=tmp_path, workers=1)
    with pytest.warns(UserWarning, match="earlier version"):
        again = sweep(trees, axes, seeds=1, out=tmp_path, workers=1)
    assert again.data.equals(stored.data) and len([*tmp_path.glob("**/spec.json")]) == 1
    assert Run(tmp_path / again.data.folder[0]).experiment.net.binning == "legacy"
