"""Runs and sweeps keep the epochs, clients and recipe settings that edits and defaults gave them before version 0.8."""

import json
import runpy
import shutil
from functools import partial
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.core.spec.part import _CATALOGUE

from .test_older_versions import (
    assert_like_the_undisturbed,
    kept_as,
    lines,
    reported_runs,
    runs_in,
    skip_with_older_pydantic,
)

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]

FOLDER = Path(__file__).parent / "written_during_0_7"
ARCHIVES = {path.name.removesuffix(".tar.xz"): path for path in sorted(FOLDER.glob("*/*.tar.xz"))}
FORMER_RECIPES = [name for name, path in ARCHIVES.items() if path.parent.name == "517e38d0"]
LATEST = [name for name in ARCHIVES if name not in FORMER_RECIPES]
ERASED = "sweep_erased_scaffold"
RUNS = [name for name in LATEST if not name.startswith("sweep")]
SWEEPS = [name for name in LATEST if name.startswith("sweep")]


@pytest.fixture(scope="module")
def script():
    """The script that wrote the archives, with its own parts defined as they were then."""
    before = fl.catalogue()
    yield runpy.run_path(str(FOLDER / "write.py"))
    _CATALOGUE.clear()
    _CATALOGUE.update(before)


@pytest.fixture(autouse=True)
def unpacked(name, script, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.unpack_archive(ARCHIVES[name], tmp_path)
    return script["table"](), script["table_with_clients"]()  # run folders do not keep the rows of a frame


def stored_spec(folder):
    return json.loads(Path(folder, "spec.json").read_text("utf-8"))


def assert_only_the_seed_differs(folder, seed):
    new, stored = (fl.open_run(each).experiment for each in (folder, folder.with_name("seed-0")))
    assert stored_spec(folder) == json.loads(kept_as(stored, new).to_json()) | {"seed": seed}


def delete_seeded_runs(repeat, before):
    """A sweep is refused until the runs that began with seeded noise are deleted, as the error advises."""
    begun = [folder for folder in before if before[folder] and fl.open_run(folder).status != "finished"]
    if seeded := [*filter(is_now_secret, begun)]:
        with pytest.raises(fl.BadInput, match="seeded noise"):
            repeat()
    for folder in seeded:
        assert lines(folder) == before.pop(folder)
        shutil.rmtree(folder)


def is_now_secret(folder):
    """These releases seeded all noise."""
    return fl.open_run(folder).experiment._has_secret_noise


@pytest.mark.parametrize("name", LATEST)
def test_every_run_opens_as_it_was(name):
    for folder, then in reported_runs():
        run = fl.open_run(folder)
        assert run.status == then["status"]
        assert json.loads(run.experiment.to_json()) == stored_spec(folder)
        history = json.loads(run.history.to_json(double_precision=15))
        for column, values in then["history"].items():
            filled = {row: value for row, value in values.items() if value is not None}
            assert {row: history[column][row] for row in filled} == pytest.approx(filled, rel=1e-9)
        weights = {key: float(value.double().sum()) for key, value in run.model().state_dict().items()}
        assert weights == pytest.approx(then["weights"], rel=1e-6, abs=1e-6)


@pytest.mark.parametrize("name", FORMER_RECIPES)
def test_a_sweep_of_a_former_recipe_opens_with_its_stored_specs(name):
    found = fl.open_sweep("finished")
    assert set(found.data.status) == {"finished"}
    assert sorted(Path("finished", folder) for folder in found.data.folder) == runs_in("finished")
    for folder in runs_in("finished"):
        assert json.loads(fl.open_run(folder).experiment.to_json()) == stored_spec(folder)


def assert_killed_run_resumes(name):
    if "own_" in name:
        skip_with_older_pydantic()
    before = lines("killed")
    assert fl.open_run("killed").status == "incomplete"
    if is_now_secret("killed"):
        with pytest.raises(fl.BadInput, match="seeded noise"):
            fl.open_run("killed").resume(progress=False)
        assert lines("killed") == before
        return
    run = fl.open_run("killed").resume(progress=False)
    assert lines("killed").startswith(before)
    assert_like_the_undisturbed(Path("killed"))
    first, *_, last = (event.settings for event in run.events if isinstance(event, Started))
    assert last["code"] == first["code"]


@pytest.mark.parametrize("name", ["table_private", "own_sgd", "wrapper_of_client_column", "recipe_other_task"])
def test_a_killed_run_resumes(name):
    assert_killed_run_resumes(name)


@pytest.mark.release
@pytest.mark.parametrize("name", RUNS)
def test_every_killed_run_resumes(name):
    assert_killed_run_resumes(name)


def assert_one_more_seed_reuses_the_sweep(script, name):
    if "own_" in name:
        skip_with_older_pydantic()
    before = {folder: lines(folder) for folder in runs_in("finished")}
    arguments = script["sweep_arguments"](name)
    new_seed = arguments.pop("seeds")
    found = fl.sweep(**arguments, seeds=new_seed + 1, out="finished", workers=1, progress=False)
    assert set(found.data.status) == {"finished"}
    assert {folder: lines(folder) for folder in before} == before
    added = {folder.with_name(f"seed-{new_seed}") for folder in before}
    assert {Path("finished", folder) for folder in found.data.folder} == {*runs_in("finished")} == {*before, *added}
    for folder in added:
        assert_only_the_seed_differs(folder, new_seed)


@pytest.mark.parametrize("name", ["sweep_optimisers", "sweep_own_sgd", "sweep_recipe_other_task", "krum_clients"])
def test_the_same_call_with_one_more_seed_reuses_a_finished_sweep(script, name):
    assert_one_more_seed_reuses_the_sweep(script, name)


@pytest.mark.release
@pytest.mark.parametrize("name", [*SWEEPS, *FORMER_RECIPES])
def test_the_same_call_with_one_more_seed_reuses_every_finished_sweep(script, name):
    assert_one_more_seed_reuses_the_sweep(script, name)


def assert_killed_sweep_resumes(script, name):
    if "own_" in name:
        skip_with_older_pydantic()
    before = {folder: lines(folder) for folder in runs_in("killed")}
    assert "incomplete" in {fl.open_run(folder).status for folder in before}
    repeat = partial(fl.sweep, **script["sweep_arguments"](name), out="killed", workers=1, progress=False)
    delete_seeded_runs(repeat, before)
    repeat()
    assert [run.parts[1:] for run in runs_in("killed")] == [run.parts[1:] for run in runs_in("finished")]
    for folder in runs_in("killed"):
        assert lines(folder).startswith(before.get(folder, b""))
        if not is_now_secret(folder):
            assert_like_the_undisturbed(folder)


@pytest.mark.parametrize("name", ["sweep_wrapper_of_client_column", "sweep_methods", ERASED])
def test_the_same_call_resumes_a_killed_sweep(script, name):
    assert_killed_sweep_resumes(script, name)


@pytest.mark.release
@pytest.mark.parametrize("name", SWEEPS)
def test_the_same_call_resumes_every_killed_sweep(script, name):
    assert_killed_sweep_resumes(script, name)


@pytest.mark.parametrize("name", [ERASED])
def test_a_sweep_that_erased_its_method_opens_as_what_it_trained(name):
    found = fl.open_sweep("finished")
    assert list(found.data.status) == ["finished"] * 4
    for folder in found.data.folder:
        assert fl.open_run(Path("finished", folder)).experiment.method == fl.FedAvg()


@pytest.mark.parametrize("name", ["sweep_arrays", "sweep_table_sgd", "sweep_changed_to_client_column"])
def test_a_new_row_trains_like_the_stored_ones(script, name):
    arguments = script["sweep_arguments"](name) | {"axes": {"server.lr": [0.9, 0.5]}, "seeds": 1}
    for _ in range(2):
        found = fl.sweep(**arguments, out="finished", workers=1, progress=False)
        stored, new = (fl.open_run(Path("finished", folder)).experiment for folder in found.data.folder)
        assert new == kept_as(stored, new).changed(**{"server.lr": 0.5})
