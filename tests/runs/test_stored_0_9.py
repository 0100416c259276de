"""Runs, sweeps, labs and answers of release 0.9.0 open whole, with the values that the release showed."""

import asyncio
import hashlib
import json
import math
import runpy
import shutil
import sys
import warnings
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.random import noise
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.parts.local import private_loop
from fedlab_widgets.stored.migration import migrated, migrated_path
from fedlab_widgets.widgets.lab import open_labs
from fedlab_widgets.widgets.state import session as lab_session
from tests.marks import slow_except

from .test_older_versions import lines, runs_in

pytestmark = pytest.mark.filterwarnings("ignore")

FOLDER = Path(__file__).parent / "written_by_0_9"
ARCHIVES = {path.name.removesuffix(".tar.xz"): path for path in sorted(FOLDER.glob("*/*.tar.xz"))}
RUNS = [name for name in ARCHIVES if not name.startswith(("sweep", "lab", "answers"))]
SWEEPS = [name for name in ARCHIVES if name.startswith("sweep")]
LABS = [name for name in ARCHIVES if name.startswith("lab")]
QUICK = ["private_arrays", "private_table_ids"]
WITHOUT_NOISE = ["central_centralised", "central_local_only"]  # the release stated an ε that does not hold for them


@pytest.fixture(scope="module")
def script():
    before = fl.catalogue()
    script = runpy.run_path(str(FOLDER / "write.py"))
    script["own_parts"]()  # which registers their classes
    yield script
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


@pytest.fixture(autouse=True)
def shown(name, tmp_path, monkeypatch):
    """Unpacks the archive, and returns what the release showed of it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(user_objects, "_LISTED", {})
    shutil.unpack_archive(ARCHIVES[name], tmp_path)
    return json.loads(Path("shown.json").read_text("utf-8"))


def assert_holds(now, then, where="", tolerance=1e-9):
    """Every value of `then` is in `now`, which may have further keys."""
    if isinstance(then, dict):
        assert then.keys() <= now.keys(), where
        for key, value in then.items():
            assert_holds(now[key], value, f"{where}/{key}", tolerance)
    elif isinstance(then, list):
        assert len(now) == len(then), where
        for place, value in enumerate(then):
            assert_holds(now[place], value, f"{where}/{place}", tolerance)
    else:
        assert now == pytest.approx(then, abs=tolerance), where


def without_marks(table):
    """A sweep's table with today's paths, and without the column that words its caveats."""
    return {migrated_path(column): values for column, values in table.items() if column != "marks"}


def with_todays_settings(records):
    return {folder: record | {"settings": migrated(record["settings"])} for folder, record in records.items()}


def event_files():
    return {run: lines(run) for run in runs_in("stored")}


@pytest.mark.parametrize("name", slow_except(RUNS, *QUICK))
def test_a_run_keeps_its_settings_and_history(script, shown, name):
    now = script["record"](fl.open_run("stored"))
    if name in WITHOUT_NOISE:
        shown["history"].pop("epsilon", None)
    assert now["settings"] == migrated(shown.pop("settings"))
    assert_holds(now, {key: shown[key] for key in now.keys() & shown})


@pytest.mark.parametrize("name", slow_except(sorted({*RUNS} - {*WITHOUT_NOISE}), *QUICK))
def test_a_run_keeps_its_epsilon_unit_and_kind_of_noise(script, shown):
    assert_holds(script["guarantees"](fl.open_run("stored")), shown["guarantees"], tolerance=1e-6)


@pytest.mark.parametrize("name", slow_except(RUNS, *QUICK))
def test_a_run_predicts_new_samples_as_it_did(script, shown, name):
    assert_holds(script["predictions"](fl.open_run("stored"), name), shown["predictions"], tolerance=1e-5)


@pytest.mark.parametrize("name", slow_except(RUNS, *QUICK))
def test_a_run_keeps_its_split(script, shown, name):
    """Only a table whose rows the folder did not keep is read again, with the same call."""
    has_rows = "builtin" in name or Path("stored/data.safetensors").exists()
    objects = {} if has_rows else {"task": script["RUNS"][name]().task}
    run = fl.open_run("stored")
    for on, then in shown["held_out"].items():
        assert_holds(script["held_out"](run, name, on, **objects), then, on, tolerance=1e-5)


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", [name for name in RUNS if name.endswith("stopped") and ("builtin" in name or "private" not in name)]
)
def test_a_stopped_run_resumes_to_the_result_of_the_release(script, name, monkeypatch):
    monkeypatch.setattr(private_loop, "step_normals", noise.normals)  # the release's generator of DP-SGD's noise
    before = lines("stored")
    objects = {"task": script["table"]()} if "table" in name else {}
    with warnings.catch_warnings(record=True, action="always") as caught:
        run = fl.open_run("stored").resume(progress=False, **objects)
    assert not [each for each in caught if "code" in str(each.message)]  # the user's classes are the same
    shutil.unpack_archive(ARCHIVES[name.removesuffix("_stopped")], "finished")
    finished = json.loads(Path("finished/shown.json").read_text("utf-8"))
    assert run.status == "finished"
    assert lines("stored").startswith(before)
    assert_holds(script["predictions"](run, name), finished["predictions"], tolerance=1e-3)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["builtin_own_parts"])
def test_the_same_classes_count_as_no_change(script):
    stored = fl.open_run("stored")
    assert fl.difference(stored, fl.run(stored.experiment, "again", progress=False)).changes == {}


@pytest.mark.parametrize("name", ["private_arrays_stopped"])
def test_a_run_that_began_with_seeded_noise_on_the_users_data_does_not_continue(refused):
    before = event_files()
    refused(fl.open_run("stored").resume, "seeded noise")
    assert event_files() == before


@pytest.mark.slow
@pytest.mark.parametrize("name", ["private_table_secret_stopped"])
def test_a_run_that_began_with_secret_noise_continues(script):
    run = fl.open_run("stored").resume(progress=False, task=script["table"]())
    assert run.status == "finished" and not fl.privacy_guarantees(run)[0].seeded


@pytest.mark.slow
@pytest.mark.parametrize("name", WITHOUT_NOISE)
def test_a_run_without_noise_keeps_its_record_and_shows_no_epsilon():
    run = fl.open_run("stored")
    assert run.rows[-1]["epsilon"] < math.inf
    assert {*run.history.epsilon, run.reported["epsilon"], fl.privacy_guarantees(run)[0].epsilon} == {math.inf}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["private_ditto"])
def test_a_personalised_run_gets_its_caveat_and_a_seeded_export_no_epsilon():
    run = fl.open_run("stored")
    assert fl.privacy_guarantees(run)[0].not_covered == ("personalised models",)
    assert "ε = " not in (run.save_model("model") / "model.json").read_text("utf-8")


@pytest.mark.slow
@pytest.mark.parametrize("name", SWEEPS)
def test_a_sweep_keeps_its_table_and_runs(script, shown):
    assert_holds(script["columns"](fl.open_sweep("stored").table()), without_marks(shown["table"]))
    assert_holds(script["records"](), with_todays_settings(shown["runs"]))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["sweep_plain", "sweep_renamed"])
def test_the_same_call_reuses_a_sweep_without_training(script, shown, name):
    before = event_files()
    assert_holds(script["columns"](script["run_sweep"](name).table()), without_marks(shown["table"]))
    assert event_files() == before


@pytest.mark.slow
@pytest.mark.parametrize("name", ["sweep_tuned"])
def test_a_sweep_on_a_table_is_reused_with_its_stored_task(script, shown, name):
    before, (experiment, arguments) = event_files(), script["SWEEPS"][name]
    stored = experiment().changed(task=fl.open_run(runs_in("stored")[0]).experiment.task)
    sweep = fl.sweep(stored, **arguments, seeds=2, out="stored", workers=1, progress=False)
    assert_holds(script["columns"](sweep.table()), without_marks(shown["table"]))
    assert event_files() == before


@pytest.mark.slow
@pytest.mark.parametrize("name", ["sweep_private", "sweep_tuned"])
def test_a_sweep_with_seeded_noise_or_other_features_is_not_continued(script, refused, name):
    before = event_files()
    refused(lambda: script["run_sweep"](name), "fl.open_sweep")
    assert event_files() == before


@pytest.fixture(params=["same notebook", "renamed notebook"])
def lab(script, shown, name, tmp_path, monkeypatch, request):
    """The same call's lab, with the note where the release would have put it for this folder and program."""
    notebook = sys.argv[0] if request.param == "same notebook" else "Untitled.ipynb"
    identity = str(Path("stored").resolve()), notebook, name
    key = hashlib.sha256(ascii(identity).encode()).hexdigest()[:16]
    Path("labs").mkdir()
    shutil.copy("session.json", f"labs/{key}.json")
    monkeypatch.setattr(open_labs, "_OPEN", {})  # as in a new kernel
    monkeypatch.setattr(lab_session, "user_state_path", lambda *_, **__: tmp_path)
    lab = fl.Lab(script["LABS"][name](), "stored", name=name)
    yield lab
    lab.retire()


@pytest.mark.slow
@pytest.mark.parametrize("name", LABS)
def test_a_lab_restores_its_settings_runs_and_curve_without_training(script, shown, lab):
    before = event_files()
    session = json.loads(Path("session.json").read_text("utf-8"))
    assert lab.board.controls["restore"]
    lab.board._handle_custom_msg({"op": "restore"}, [])
    asyncio.run(lab.wait(60))
    (curve,) = lab.sweeps.values()
    assert_holds(script["columns"](curve.table()), without_marks(shown["curve"]))
    assert json.loads(lab.experiment.to_json()) == migrated(json.loads(session["settings"]))
    assert [entry.path.name for entry in lab._state.history.runs] == session["runs"]
    assert_holds(script["records"](), with_todays_settings(shown["runs"]))
    assert event_files() == before


@pytest.mark.slow
@pytest.mark.parametrize("name", ["answers"])
def test_answers_keep_their_points(script, shown):
    assert_holds(script["marks"](), shown)
