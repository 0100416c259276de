"""Runs, sweeps and labs of version 0.8 keep the learning rate, epochs and weight decay that its defaults gave them."""

import asyncio
import hashlib
import json
import runpy
import shutil
from functools import partial, partialmethod
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.experiments.supplied import is_supplied
from fedlab_widgets.runs.store import trained_model
from fedlab_widgets.stored.migration import migrated
from fedlab_widgets.widgets.state import session as lab_session

from .test_older_versions import files_in, lines, reported_runs, runs_in
from .test_stored_edits import stored_spec

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]

FOLDER = Path(__file__).parent / "written_during_0_8"
ARCHIVES = {path.name.removesuffix(".tar.xz"): path for path in sorted(FOLDER.glob("*/*.tar.xz"))}
RUNS = [name for name in ARCHIVES if not name.startswith(("sweep", "seeds", "lab"))]
SWEEPS = [name for name in ARCHIVES if name.startswith("sweep")]
REPLICATED = [name for name in ARCHIVES if name.startswith("seeds")]
LABS = [name for name in ARCHIVES if name.startswith("lab")]


@pytest.fixture(scope="module")
def script():
    """The script that wrote the archives, with its own parts defined as they were then."""
    before = fl.catalogue()
    yield runpy.run_path(str(FOLDER / "write.py"))
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


@pytest.fixture(autouse=True)
def experiment(name, script, tmp_path, monkeypatch):
    """Unpacks the archive. The experiment holds the frames and functions that run folders do not keep."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(user_objects, "_LISTED", {})
    shutil.unpack_archive(ARCHIVES[name], tmp_path)
    makers = script["RUNS"] | script["REPLICATED"]
    makers |= {family: make for family, (make, _) in (script["SWEEPS"] | script["LABS"]).items()}
    made = makers[name]()
    if name in RUNS:  # a function's fingerprint depends on the version of Python, so it is not found unless passed
        own = {slot: part for slot in ("net", "task") if is_supplied(part := getattr(made, slot))}
        for method in ("model", "resume"):
            monkeypatch.setattr(fl.Run, method, partialmethod(getattr(fl.Run, method), strict=False, **own))
    return made


def records(folder):
    return {run: lines(run) for run in runs_in(folder)}


@pytest.mark.parametrize("name", [*RUNS, *REPLICATED, *SWEEPS])
def test_every_run_opens_as_it_was(script, name, monkeypatch):
    monkeypatch.setattr(trained_model, "with_target_units", lambda model, *_: model)  # the archives hold raw weights
    for folder, then in reported_runs():
        now = script["said"](folder)
        assert now["status"] == then["status"]
        assert json.loads(fl.open_run(folder).experiment.to_json()) == stored_spec(folder)
        assert now.get("weights", {}) == pytest.approx(then.get("weights", {}), rel=1e-6, abs=1e-6)
        for column, values in then.get("history", {}).items():
            filled = {row: value for row, value in values.items() if value is not None}
            assert {row: now["history"][column][row] for row in filled} == pytest.approx(filled, rel=1e-9)


@pytest.mark.parametrize("name", REPLICATED)
def test_the_same_call_of_run_overwrites_no_seed(script, name):
    before = records("killed")
    with pytest.raises(fl.BadInput):
        script["run_seeds"](name, "killed")
    assert records("killed") == before


@pytest.fixture
def lab(name, experiment, tmp_path, monkeypatch):
    """The same call's lab, with the note where version 0.8 would have put it for this folder."""
    identity = str(Path("runs").resolve()), name, Path("initial.json").read_text("utf-8")
    key = hashlib.sha256(ascii(identity).encode()).hexdigest()[:16]
    Path("labs").mkdir()
    shutil.copy("session.json", f"labs/{key}.json")
    monkeypatch.setattr(lab_session, "user_state_path", lambda *_, **__: tmp_path)
    lab = fl.Lab(experiment, "runs", name=name)
    yield lab
    lab.retire()


@pytest.mark.parametrize("name", LABS)
def test_a_lab_restores_its_settings_run_and_curve_without_training(lab):
    before = records("runs")
    session = json.loads(Path("session.json").read_text("utf-8"))
    assert lab.board.controls["restore"]
    lab.board._handle_custom_msg({"op": "restore"}, [])
    asyncio.run(lab.wait(60))
    (curve,) = lab.sweeps.values()
    assert list(curve.data.status) == ["finished", "finished"]
    assert json.loads(lab.experiment.to_json()) == migrated(json.loads(session["settings"]))
    assert lab._state.history.recent[0].path == Path("runs", session["selected"]).resolve()
    assert records("runs") == before


@pytest.mark.parametrize("name", RUNS)
def test_a_killed_run_does_not_resume(refused):
    before = files_in("killed")
    refused(fl.open_run("killed").resume, "fl.open_run")
    assert files_in("killed") == before


@pytest.mark.parametrize("name", SWEEPS)
def test_the_same_call_refuses_a_sweep(script, refused, name):
    before = files_in("killed")
    refused(partial(fl.sweep, **script["sweep_arguments"](name), out="killed", workers=1), "fl.open_sweep")
    assert files_in("killed") == before
    assert set(fl.open_sweep("finished").data.status) == {"finished"}
