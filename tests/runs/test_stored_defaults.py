"""Runs, sweeps and labs of version 0.8 keep the learning rate, epochs and weight decay that its defaults gave them."""

import asyncio
import hashlib
import json
import runpy
import shutil
from functools import partial
from pathlib import Path

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.widgets.state import session as lab_session

from .test_older_versions import kept_as, lines, reported_runs, runs_in, skip_with_older_pydantic
from .test_stored_edits import assert_only_the_seed_differs, delete_seeded_runs, is_now_secret, stored_spec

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
    if "own_method" in name:
        skip_with_older_pydantic()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(user_objects, "_LISTED", {})
    shutil.unpack_archive(ARCHIVES[name], tmp_path)
    makers = script["RUNS"] | script["REPLICATED"]
    makers |= {family: make for family, (make, _) in (script["SWEEPS"] | script["LABS"]).items()}
    return makers[name]()


def records(folder):
    return {run: lines(run) for run in runs_in(folder)}


def assert_ends_like_the_finished(before):
    """The runs under `killed` have kept their records `before`, and now equal those that version 0.8 finished."""
    assert [run.parts[1:] for run in runs_in("killed")] == [run.parts[1:] for run in runs_in("finished")]
    for folder in runs_in("killed"):
        run = fl.open_run(folder)
        expected = fl.open_run(Path("finished", *folder.parts[1:]))
        assert run.status == "finished"
        assert lines(folder).startswith(before.get(folder, b""))
        if is_now_secret(folder):
            continue
        assert run.experiment == kept_as(expected.experiment, run.experiment)
        torch.testing.assert_close(run.tensor("model"), expected.tensor("model"), rtol=1e-3, atol=1e-4)
        for column in expected.history.columns.intersection(["loss", "rmse", "update_norm", "epsilon", "bytes_up"]):
            assert list(run.history[column]) == pytest.approx(list(expected.history[column]), rel=1e-3, nan_ok=True)


@pytest.mark.parametrize("name", [*RUNS, *REPLICATED, *SWEEPS])
def test_every_run_opens_as_it_was(script, name):
    for folder, then in reported_runs():
        now = script["said"](folder)
        assert now["status"] == then["status"]
        assert json.loads(fl.open_run(folder).experiment.to_json()) == stored_spec(folder)
        assert now.get("weights", {}) == pytest.approx(then.get("weights", {}), rel=1e-6, abs=1e-6)
        for column, values in then.get("history", {}).items():
            filled = {row: value for row, value in values.items() if value is not None}
            assert {row: now["history"][column][row] for row in filled} == pytest.approx(filled, rel=1e-9)


def assert_killed_run_resumes(name):
    before = records("killed")
    assert "incomplete" in {fl.open_run(folder).status for folder in before}
    if is_now_secret("killed"):
        with pytest.raises(fl.BadInput, match="seeded noise"):
            fl.open_run("killed").resume(progress=False)
        assert records("killed") == before
    else:
        fl.open_run("killed").resume(progress=False)
        assert_ends_like_the_finished(before)


@pytest.mark.parametrize("name", ["adamw", "private_dropout", "private_digits", "seeds_table"])
def test_a_killed_run_resumes_to_the_earlier_result(name):
    assert_killed_run_resumes(name)


@pytest.mark.release
@pytest.mark.parametrize("name", [*RUNS, *REPLICATED])
def test_every_killed_run_resumes_to_the_earlier_result(name):
    assert_killed_run_resumes(name)


@pytest.mark.parametrize("name", REPLICATED)
def test_the_same_call_of_run_overwrites_no_seed(script, name):
    before = records("killed")
    with pytest.raises(fl.BadInput):
        script["run_seeds"](name, "killed")
    assert records("killed") == before


def assert_one_more_seed_reuses_the_sweep(script, name):
    before = records("finished")
    arguments = script["sweep_arguments"](name) | {"seeds": 3}
    found = fl.sweep(**arguments, out="finished", workers=1, progress=False)
    assert set(found.data.status) == {"finished"}
    assert {folder: lines(folder) for folder in before} == before
    added = {folder.with_name("seed-2") for folder in before if folder.name == "seed-0"}
    assert {*runs_in("finished")} == {*before, *added}
    for folder in added:
        assert_only_the_seed_differs(folder, 2)


@pytest.mark.parametrize("name", ["sweep_adamw", "sweep_epsilon", "sweep_table"])
def test_the_same_call_with_one_more_seed_reuses_a_finished_sweep(script, name):
    assert_one_more_seed_reuses_the_sweep(script, name)


@pytest.mark.release
@pytest.mark.parametrize("name", SWEEPS)
def test_the_same_call_with_one_more_seed_reuses_every_finished_sweep(script, name):
    assert_one_more_seed_reuses_the_sweep(script, name)


def assert_killed_sweep_finishes(script, name):
    before = records("killed")
    finished = [folder for folder in before if fl.open_run(folder).status == "finished"]
    assert len(finished) < len(before)
    repeat = partial(fl.sweep, **script["sweep_arguments"](name), out="killed", workers=1, progress=False)
    delete_seeded_runs(repeat, before)
    repeat()
    assert all(lines(folder) == before[folder] for folder in finished)
    assert_ends_like_the_finished(before)


@pytest.mark.parametrize("name", ["sweep_optimisers", "sweep_row_not_begun"])
def test_the_same_call_finishes_a_killed_sweep_with_the_earlier_results(script, name):
    assert_killed_sweep_finishes(script, name)


@pytest.mark.release
@pytest.mark.parametrize("name", SWEEPS)
def test_the_same_call_finishes_every_killed_sweep(script, name):
    assert_killed_sweep_finishes(script, name)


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
    assert json.loads(lab.experiment.to_json()) == json.loads(session["settings"])
    assert lab._state.history.recent[0].path == Path("runs", session["selected"]).resolve()
    assert records("runs") == before
