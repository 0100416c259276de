"""Contributions, slices and the hiring recipe in a real JupyterLab."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(partition=fl.IID(clients=4), net=fl.Logistic(), local=fl.SGD(steps=20), rounds=3,
                           attack=fl.LabelFlip(malicious=[2])))
lab"""


def test_values_reach_the_table_and_slices_the_fairness_page(notebook):
    page = notebook("insights", [CELL], height=1500)
    page.board().wait_for(timeout=120_000)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.open_page("Clients")
    page.button("Compute contributions").click()
    page.page.get_by_text("Exact Shapley values from 15").wait_for(timeout=120_000)
    page.page.get_by_role("button", name="sort by Shapley value").click()
    page.page.locator(".flc tbody tr:last-child[data-client='2'] td:last-child", has_text="−").wait_for()
    page.open_page("Fairness")
    page.button("Find the worst slices").click()
    page.page.locator(".fl-slices tbody tr").first.wait_for(timeout=120_000)
    page.page.locator(".fl-slices").scroll_into_view_if_needed()
    page.kernel("lab.form.settings.load(fl.recipe('hiring-agents'))")
    page.button("Start").click()
    page.wait_for("b.dataset.run == 2 && b.dataset.state === 'done'")
    page.open_page("Method state")
    page.page.locator(".fl-inside-method").get_by_text("Bonus per correct label").first.wait_for()
