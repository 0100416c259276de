"""Runs and sweeps keep the epochs, clients and recipe settings that edits and defaults gave them before version 0.8."""

import json
import runpy
import shutil
from functools import partial
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import _CATALOGUE
from fedlab_widgets.stored.migration import migrated

from .test_older_versions import files_in, reported_runs, runs_in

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
    return migrated(json.loads(Path(folder, "spec.json").read_text("utf-8")))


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


@pytest.mark.parametrize("name", [ERASED])
def test_a_sweep_that_erased_its_method_opens_as_what_it_trained(name):
    found = fl.open_sweep("finished")
    assert list(found.data.status) == ["finished"] * 4
    for folder in found.data.folder:
        assert fl.open_run(Path("finished", folder)).experiment.method == fl.FedAvg()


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
