"""Step and Branch in a real JupyterLab."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=8), out='runs')\nlab"]


def opened(notebook, name):
    page = notebook(name, CELLS, width=1366, height=768)
    page.button("Step").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    return page


def changes(page):
    return page.kernel("print([(point.round, *point.changes) for point in lab.run.branch_points])").strip()


def test_step_then_branch_while_paused_and_after_a_rewind(notebook):
    page = opened(notebook, "branch")
    for round in (1, 2, 3):
        page.button("Step").click()
        page.wait_for(f"b.dataset.state === 'paused' && +b.dataset.n === {round}")
    page.until_in_kernel("not lab.form.settings.is_locked")
    assert not page.button("Branch.*").is_visible()
    page.set("Attack", "Sign flipping")
    page.button("Branch from round 3").wait_for()
    buttons, slider = (page.page.locator(what).bounding_box() for what in (".flb-buttons", ".flb-track"))
    assert buttons["y"] + buttons["height"] <= slider["y"], "the buttons leave room for the progress"
    page.button("Branch from round 3").click()
    page.wait_for("b.dataset.state === 'done'")
    assert (page.points(), page.data()["others"], changes(page)) == (8, "3", "[(3, 'attack')]")

    page.page.locator("input.flb-slider").fill("2")
    page.until_in_kernel("lab.experiment.attack is None")
    page.page.locator("input.flb-slider").fill("5")
    page.until_in_kernel("lab.experiment.attack is not None")
    page.set("Aggregator", "Median")
    page.button("Branch from round 5").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.others === '8'")
    page.other_runs("Compare with", "all recent runs")
    page.wait_for("b.dataset.others === '8,3'")
    assert changes(page) == "[(3, 'attack'), (5, 'aggregate')]"


def test_other_clients_need_a_fresh_start(notebook):
    page = opened(notebook, "fresh")
    page.button("Step").click()
    page.wait_for("b.dataset.state === 'paused'")
    page.until_in_kernel("not lab.form.settings.is_locked")
    page.set("Clients", 4)
    page.button("Start a new run").wait_for()
    assert not page.button("Branch.*").is_visible()
    page.button("Start a new run").click()
    page.wait_for("b.dataset.state === 'done'")
    assert (page.points(), changes(page)) == (8, "[]")
