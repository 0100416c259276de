"""The board, the client table and the runs table label and format a regression metric."""

import re

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import numpy as np, fedlab_widgets as fl
x = np.random.default_rng(0).normal(size=(300, 3))
task = fl.from_arrays(x, 50_000 * x[:, 0], group=["a", "b"] * 150)
lab = fl.Lab(fl.Experiment(task=task, partition=fl.IID(clients=3), rounds=2), out="runs-regression")
lab.bar.speed.value = 0.0
lab"""


def test_rmse_is_named_and_never_shown_in_percent(notebook):
    page = notebook("regression", [CELL], width=1366, height=768)
    page.wait_for("b.innerText.includes('RMSE')")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && /Round 2: RMSE [0-9]/.test(b.textContent)")
    assert re.match(r"[\d,.]+ RMSE", page.page.locator("[data-tile=convergence] .flb-value").inner_text())
    assert not re.search("%|points|NaN|undefined", page.board().inner_text())
    for title, table in (("Clients", ".flc thead"), ("Runs", ".flr tbody")):
        page.kernel(f"lab.pages.chosen = {title!r}")
        page.wait_for(f"document.querySelector({table!r})?.innerText.includes('RMSE')")
    assert not page.broken
