"""A table of visits in the lab: neither the saved model nor the saved page names a patient."""

import json

import numpy as np
import pandas as pd
import pytest

from ..runs.test_save_page import everything

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(rounds=3), out="runs-{client}")
lab.bar.speed.value = 0.0
lab"""
NAMES = [f"Quorra {a}{b}" for a in "ABCDEF" for b in "klmnopqrst"]


@pytest.mark.parametrize("client", ["none", "name"])
def test_no_patient_is_named(notebook, server, tmp_path, client):
    rng, person = np.random.default_rng(0), np.repeat(np.arange(60), 12)
    columns = {"patient_id": 1000 + person, "name": np.array(NAMES)[person], "age": rng.normal(50, 9, 720)}
    pd.DataFrame(columns | {"ill": person % 2}).to_csv(tmp_path / "visits.csv", index=False)
    page = notebook(f"visits-{client}", [CELL.format(client=client)], width=1366, height=1400)
    page.board().wait_for(timeout=120_000)
    page.choose("Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files(tmp_path / "visits.csv")
    page.page.get_by_role("combobox", name="Target").select_option(label="ill")
    page.page.get_by_text("720 rows were read").first.wait_for()
    boxes = [page.page.get_by_role("checkbox", name=name, exact=True) for name in ("patient_id", "name", "age")]
    assert [box.is_checked() for box in boxes] == [True, True, False]
    page.page.get_by_role("combobox", name="Client column").select_option(label=client)
    page.button("Use these data").click()
    page.page.locator(".fl-your-file").wait_for(state="detached")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.kernel("lab.pages.chosen = 'Export'")
    page.button("Save the model").click()
    page.page.get_by_text("Download model.zip").wait_for(timeout=120_000)
    page.button("Save as interactive page").click()
    page.page.get_by_role("link", name=".html").wait_for(timeout=60_000)

    folder = server[1] / f"runs-{client}"
    model = json.loads(next(folder.rglob("model.json")).read_text(encoding="utf-8"))
    assert [column["name"] for column in model["schema"]["columns"]] == ["age"]
    assert "Quorra" not in json.dumps(model) + everything(next(folder.rglob("*.html")))
    assert not page.broken
