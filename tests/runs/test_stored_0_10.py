"""Runs, sweeps, labs and answers of release 0.10.0 open whole, with the values that the release showed."""

import asyncio
import hashlib
import json
import runpy
import shutil
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.stored.migration import migrated
from fedlab_widgets.widgets.lab import open_labs
from fedlab_widgets.widgets.state import session as lab_session
from tests.marks import slow_except

from .test_older_versions import lines
from .test_stored_0_9 import assert_holds, event_files, with_todays_settings, without_marks

pytestmark = pytest.mark.filterwarnings("ignore")

FOLDER = Path(__file__).parent / "written_by_0_10"
ARCHIVES = {path.name.removesuffix(".tar.xz"): path for path in sorted(FOLDER.glob("*/*.tar.xz"))}
RUNS = [name for name in ARCHIVES if not name.startswith(("sweep", "lab", "answers"))]
SWEEPS = [name for name in ARCHIVES if name.startswith("sweep")]
LABS = [name for name in ARCHIVES if name.startswith("lab")]
QUICK = ["file_repeated_ids", "file_time", "file_cp1252_guessed", "private_arrays_cosine", "private_file_stopped"]


@pytest.fixture(scope="module")
def script():
    return runpy.run_path(str(FOLDER / "write.py"))


@pytest.fixture(autouse=True)
def shown(name, tmp_path, monkeypatch):
    """Unpacks the archive, and returns what the release showed of it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(user_objects, "_LISTED", {})
    shutil.unpack_archive(ARCHIVES[name], tmp_path)
    return json.loads(Path("shown.json").read_text("utf-8"))


def data_of(script, name):
    """The task, by the same call, if it is neither built in nor in the folder nor in a file."""
    is_found = name.startswith("builtin") or "file" in name or Path("stored/data.safetensors").exists()
    return {} if is_found else {"task": script["RUNS"][name]().task}


@pytest.mark.parametrize("name", slow_except(RUNS, *QUICK))
def test_a_run_keeps_its_settings_history_epsilon_split_and_predictions(script, shown, name):
    run, then = fl.open_run("stored"), shown["record"]
    now = script["record"](run)
    assert now["settings"] == migrated(then.pop("settings"))
    assert_holds(now, then, tolerance=1e-6)
    assert_holds(script["guarantees"](run), shown["guarantees"], tolerance=1e-6)
    assert_holds(script["results"](run, name, **data_of(script, name)), shown["results"], tolerance=1e-5)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["builtin_cosine_stopped", "arrays_client_state_stopped"])
def test_a_stopped_run_resumes_to_the_result_of_the_release(script, name):
    run = fl.open_run("stored").resume(progress=False, **data_of(script, name))
    shutil.unpack_archive(ARCHIVES[name.removesuffix("_stopped")], "finished")
    finished = json.loads(Path("finished/shown.json").read_text("utf-8"))
    assert_holds(script["results"](run, name), finished["results"], tolerance=1e-3)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["private_arrays_stopped", "private_file_stopped", "central_arrays_stopped"])
def test_a_stopped_run_with_secret_noise_resumes_within_its_budget(script, shown, name):
    before = lines("stored")
    run = fl.open_run("stored").resume(progress=False, **data_of(script, name))
    (guarantee,) = fl.privacy_guarantees(run)
    target = (run.experiment.privatise or run.experiment.local).epsilon
    assert run.status == "finished" and lines("stored").startswith(before)
    assert not guarantee.seeded and shown["guarantees"][0]["epsilon"] < guarantee.epsilon <= target


@pytest.mark.parametrize("name", slow_except(SWEEPS, "sweep_schedules"))
def test_a_sweep_keeps_its_table_and_runs(script, shown):
    assert_holds(script["columns"](fl.open_sweep("stored").table()), without_marks(shown["table"]), tolerance=1e-6)
    assert_holds(script["records"](), with_todays_settings(shown["runs"]), tolerance=1e-6)


@pytest.fixture
def lab(script, shown, name, tmp_path, monkeypatch):
    """The same call's lab, with the note where the release would have put it for this folder and program."""
    identity = str(Path("stored").resolve()), open_labs.notebook(), name
    key = hashlib.sha256(ascii(identity).encode()).hexdigest()[:16]
    Path("labs/2").mkdir(parents=True)
    shutil.copy("session.json", f"labs/2/{key}.json")
    monkeypatch.setattr(open_labs, "_OPEN", {})  # as in a new kernel
    monkeypatch.setattr(lab_session, "user_state_path", lambda *_, **__: tmp_path)
    lab = fl.Lab(script["LABS"][name](), "stored", name=name)
    yield lab
    lab.retire()


@pytest.mark.parametrize("name", slow_except(LABS, "lab_builtin"))
def test_a_lab_restores_its_settings_runs_and_curve_without_training(script, shown, lab):
    before = event_files()
    session = json.loads(Path("session.json").read_text("utf-8"))
    lab.board._handle_custom_msg({"op": "restore"}, [])
    asyncio.run(lab.wait(60))
    (curve,) = lab.sweeps.values()
    assert_holds(script["columns"](curve.table()), without_marks(shown["curve"]))
    assert json.loads(lab.experiment.to_json()) == migrated(json.loads(session["settings"]))
    assert [entry.path.name for entry in lab._state.history.runs] == session["runs"]
    assert_holds(script["records"](), with_todays_settings(shown["runs"]))
    assert event_files() == before


@pytest.mark.parametrize("name", ["answers"])
def test_answers_keep_their_points(script, shown):
    assert_holds(script["marks"](), shown)
