"""From four hospitals' files to predictions outside this package, without a line of code in between."""

import gzip
import subprocess
import sys
from io import StringIO
from zipfile import ZipFile

import pandas as pd
import pytest

from fedlab_widgets.readers.shipped import data_folder

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(rounds=10), out="runs-hospitals")
lab.bar.speed.value = 0.0
lab"""
NAMES = "age, sex, cp, trestbps, chol, fbs, restecg, thalach, exang, oldpeak, slope, ca, thal, num"
WITHOUT = ("import runpy, sys; sys.modules['fedlab_widgets'] = None; sys.argv = sys.argv[1:]; "
           "runpy.run_path(sys.argv[0], run_name='__main__')")


def test_four_hospitals_are_uploaded_and_the_saved_model_predicts_alike(notebook, tmp_path):
    files = []
    for packed in sorted((data_folder() / "heart_disease").glob("processed.*.gz")):
        files.append(tmp_path / packed.stem)
        files[-1].write_bytes(gzip.decompress(packed.read_bytes()))
    page = notebook("hospitals", [CELL], width=1366, height=1400)
    page.board().wait_for(timeout=120_000)
    page.choose("Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files(files)
    page.page.get_by_text("so the columns are numbered").wait_for()
    page.page.get_by_role("textbox", name="Column names").fill(NAMES)
    page.page.keyboard.press("Enter")
    page.page.get_by_role("combobox", name="Target").select_option(label="num")
    page.page.get_by_role("combobox", name="Favourable label").select_option(label="0")
    page.page.get_by_text("Rows by client and sex").wait_for()
    page.page.get_by_text("Rows by sex and num").wait_for()
    page.page.get_by_text("920 rows were read").first.wait_for()
    page.button("Use these data").click()
    page.page.locator(".fl-your-file").wait_for(state="detached")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.kernel("lab.pages.chosen = 'Export'")
    page.button("Save the model").click()
    with page.page.expect_download(timeout=120_000) as download:
        page.page.get_by_text("Download model.zip").click(timeout=120_000)
    ZipFile(download.value.path()).extractall(tmp_path)
    assert page.kernel("print(*lab.run.experiment.task.clients)").split() == [f.name.split(".")[1] for f in files]

    (everyone := tmp_path / "everyone.data").write_bytes(b"".join(file.read_bytes() for file in files))
    done = subprocess.run([sys.executable, "-c", WITHOUT, "new_rows.py", everyone], cwd=tmp_path / "model",
                          capture_output=True, encoding="utf-8", timeout=300)
    assert done.returncode == 0, done.stderr
    found = pd.read_csv(StringIO(done.stdout))
    assert found.prediction.astype(str).tolist() == page.kernel(f"print(*lab.run.predict({str(everyone)!r}))").split()
    assert len(found) == 920 and (found.prediction == found.num).mean() > (found.num == 0).mean()
    assert not page.broken
