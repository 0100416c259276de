"""A table run that holds no rows gets them from today's reading of its table, and predicts as it did."""

import gc
import json
import runpy
import shutil
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task.array_store import ROWS
from fedlab_widgets.parts.task.arrays import has_rows

FOLDER = Path(__file__).parent / "written_without_rows"


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("release", ["0.4.0", "0.6.0", "0.7.0", "0.8.0"])
def test_its_test_predictions_and_a_clients_model_are_the_same(release, tmp_path):
    shutil.unpack_archive(FOLDER / f"{release}.tar.xz", tmp_path)
    assert not (tmp_path / "stored" / "data.safetensors").exists()
    now = runpy.run_path(str(FOLDER / "write.py"))["shown"](tmp_path / "stored")
    then = json.loads((tmp_path / "shown.json").read_text("utf-8"))
    assert now == {name: pytest.approx(values, abs=1e-5, nan_ok=True) for name, values in then.items()}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_the_search_among_other_tables_does_not_drop_the_latest(tmp_path):
    shutil.unpack_archive(FOLDER / "0.4.0.tar.xz", tmp_path)
    written = runpy.run_path(str(FOLDER / "write.py"))
    tables = [written["TABLE"].assign(dose=written["ROW"] % n) for n in range(5, 10)]
    others = [fl.from_frame(table, "ill", sensitive="sex", client="site") for table in tables]
    latest = written["task"]().sha256  # no variable holds the task
    run = fl.open_run(tmp_path / "stored")
    assert has_rows(run.experiment.task)
    gc.collect()
    then = json.loads((tmp_path / "shown.json").read_text("utf-8"))
    assert {latest, *(task.sha256 for task in others)} <= {*ROWS}
    assert run.predict(client=0).targets.tolist() == then["targets"]
