"""A lab's saved state, a tuned sweep and a saved page outlast restarts and later clicks."""

import pytest

pytestmark = pytest.mark.release
expect = pytest.importorskip("playwright.sync_api").expect
LONG = 120_000
SETTING = """import fedlab_widgets as fl
e = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.IID(clients=3), rounds=2)
"""
RESTORE = "Restore the earlier settings and runs"


def train(page, number):
    page.button("Start").click(timeout=LONG)
    page.wait_for(f"b.dataset.run == {number} && b.dataset.state === 'done'")


def test_the_saved_state_outlasts_a_look_at_a_run(notebook):
    cell = f"{SETTING}lab = fl.Lab(e, out='runs-kept')\nlab"
    page = notebook("kept", [cell])
    train(page, 1)
    page.set("Aggregator", "Median")
    train(page, 2)
    page.kernel("lab.vary('clients', [2, 3], seeds=1)\nawait lab.wait()")
    for _ in range(2):
        page.restart_kernel()
        page.replace(cell)
        page.button(RESTORE).wait_for(timeout=LONG)
        page.open_page("Runs")
        page.page.locator(".flr tbody button").first.click(timeout=LONG)
        page.wait_for("b.dataset.state === 'done'")
        expect(page.button(RESTORE)).to_be_visible()
    page.button(RESTORE).click()
    page.wait_for("b.dataset.vary === 'true'")
    expect(page.button(RESTORE)).to_be_hidden()
    runs = "{run.experiment.aggregate.name for run in lab._state.history.runs}"
    assert page.kernel(f"print(sorted({runs}), len(lab.sweeps))").strip() == "['mean', 'median'] 1"
    assert not page.broken and not page.outside


def test_a_tuned_sweep_returns_after_a_restart(notebook):
    cell = f"{SETTING}fl.SweepPanel(e, {{'method': ['fedavg', 'fedprox']}}, seeds=2, out='runs-tuned', tune_seeds=1)"
    page = notebook("tuned", [cell])
    tick, rates = page.page.get_by_role("checkbox", name="Tune"), page.page.get_by_label("Learning rates")
    tick.check(timeout=LONG)
    rates.fill("0.01, 0.5")
    rates.press("Enter")
    page.page.get_by_text("0 of 4 runs").wait_for()
    page.button("Start").click()
    page.page.get_by_text("All runs have ended").wait_for(timeout=LONG)
    table = page.page.locator(".fl-sweep-results table").inner_text()
    page.restart_kernel()
    page.replace(cell)
    page.page.get_by_text("All runs have ended").wait_for(timeout=LONG)
    expect(tick).to_be_checked()
    expect(rates).to_have_value("0.01, 0.5")
    expect(page.button("Start")).to_be_disabled()
    assert page.page.locator(".fl-sweep-results table").inner_text() == table
    assert not page.broken and not page.outside


def test_no_page_is_saved_of_a_deleted_run(notebook, server):
    page = notebook("deleted", [f"{SETTING}lab = fl.Lab(e, out='runs-deleted')\nlab"])
    train(page, 1)
    page.open_page("Export")
    for name in ("run.html", "run-2.html"):
        page.button("Save as interactive page").click(timeout=LONG)
        page.page.get_by_role("link", name=name).wait_for(timeout=LONG)
    pages = {path: path.read_bytes() for path in server[1].glob("runs-deleted/*/*.html")}
    page.open_page("Runs")
    page.page.locator(".flr tbody input").first.click(timeout=LONG)
    page.button("Delete").click()
    page.page.get_by_text("permanently?").wait_for()
    page.button("Delete").click()
    page.page.get_by_text("was kept because").wait_for()
    page.open_page("Export")
    page.button("Save as interactive page").click()
    page.page.get_by_role("alert").get_by_text("That run no longer exists.").wait_for(timeout=LONG)
    assert len(pages) == 2 and pages == {path: path.read_bytes() for path in server[1].glob("runs-deleted/*/*.html")}
