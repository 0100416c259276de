"""A table run that holds no rows gets them from today's reading of its table, and predicts as it did."""

import json
import runpy
import shutil
from pathlib import Path

import pytest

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
