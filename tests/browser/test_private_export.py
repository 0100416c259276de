"""From an uploaded table to the export of a private model, with one step in between."""

import json
from zipfile import ZipFile

import pytest
from sklearn.datasets import load_breast_cancer

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
local = fl.SGD().private(epsilon=3, secret_noise=True)
lab = fl.Lab(fl.Experiment(local=local, rounds=2), out="runs-private-export")
lab.bar.speed.value = 0.0
lab"""


def test_one_button_declares_the_shown_values_public(notebook, tmp_path):
    x, y = load_breast_cancer(return_X_y=True, as_frame=True)
    history = ["Fabry disease", *["none", "diabetes"] * 284]
    x.assign(history=history, benign=y).to_csv(tmp_path / "patients.csv", index=False)
    page = notebook("private-export", [CELL], width=1366, height=768)
    page.board().wait_for(timeout=120_000)
    page.choose("Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files(tmp_path / "patients.csv")
    page.page.get_by_role("combobox", name="Target").select_option(label="benign")
    page.button("Use these data").click()
    page.page.locator(".fl-your-file").wait_for(state="detached")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.open_page("Export")
    page.button("Save the model").click()
    page.page.get_by_text("diabetes, none, (other)").wait_for(timeout=120_000)
    page.button("Declare these public and train again").click()
    page.until_in_kernel("lab.run and lab.run.experiment.task.undeclared_scales == ()")
    page.page.locator(".fl-public").wait_for(state="detached")
    page.button("Save the model").click()
    with page.page.expect_download(timeout=120_000) as download:
        page.page.get_by_text("Download model.zip").click(timeout=120_000)
    about = ZipFile(download.value.path()).read("model/model.json").decode()
    privacy = json.loads(about)["privacy"]
    assert "Fabry" not in about and "ε = " in privacy["guarantee"] and not privacy["caveats"]
    assert not page.broken
