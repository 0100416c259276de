"""FedAvg, FedProx and SCAFFOLD across α with three seeds: in a sweep panel, and overlaid in the table of runs."""

import csv

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
base = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.Dirichlet(), rounds=3)
grid = {"method": ["fedavg", "fedprox", "scaffold"], "partition.alpha": [0.1, 1, 10]}
fl.SweepPanel(base, grid, seeds=3, out="runs-sweep/methods")"""
LONG = 120_000


def test_three_methods_across_alpha_become_a_table_and_a_figure(notebook):
    expect = pytest.importorskip("playwright.sync_api").expect
    page = notebook("sweep", [CELL], width=1366, height=900)
    find = page.page.locator(".jp-OutputArea")
    panel = find.locator(".fl-sweep")
    panel.get_by_role("button", name="Start").click(timeout=LONG)
    panel.get_by_text("All runs have ended").wait_for(timeout=LONG)
    cells = panel.get_by_role("gridcell")
    expect(panel.locator("tbody th")).to_have_text(["FedAvg", "FedProx", "SCAFFOLD"])
    expect(cells.filter(has_text="±")).to_have_count(9, timeout=LONG)
    expect(panel.locator(".fl-chart svg[role=img]")).to_contain_text("Dirichlet α (log scale)")

    panel.get_by_role("combobox", name="Metric").select_option(label="Test loss")
    expect(panel.locator("caption")).to_contain_text("Test loss after 3 rounds", timeout=LONG)
    cells.first.click()
    page.page.keyboard.press("ArrowDown")
    panel.get_by_text("FedProx with 0.1").wait_for(timeout=LONG)
    panel.get_by_role("button", name="Export").click()
    files = {}
    for link in ("Table (CSV)", "Table (LaTeX)", "Figure (PDF)"):
        with page.page.expect_download(timeout=LONG) as download:
            panel.get_by_role("link", name=link).click(timeout=LONG)
        files[link] = download.value.path().read_bytes()
    header, *rows = csv.reader(files["Table (CSV)"].decode("utf-8-sig").splitlines())
    assert header == ["Method", "Dirichlet α = 0.1", "Dirichlet α = 1", "Dirichlet α = 10"]
    assert [cell for row in rows for cell in row[1:]] == cells.all_inner_texts()
    assert b"SCAFFOLD & " in files["Table (LaTeX)"] and files["Figure (PDF)"].startswith(b"%PDF")
    panel.scroll_into_view_if_needed()

    page.cell("fl.RunsTable('runs-sweep')")
    for row in (0, 1):
        find.locator(".flr tbody input").nth(row).click(timeout=LONG)
        expect(find.locator(".flr-bar")).to_contain_text(("is ticked", "2 runs")[row], timeout=LONG)
    metric = find.locator(".flr").get_by_role("combobox", name="Metric")
    metric.select_option(label="Demographic parity difference, B − A", timeout=LONG)
    find.locator(".flr-compared").get_by_role("img", name="B − A").wait_for(timeout=LONG)
    find.locator(".flr-compared").scroll_into_view_if_needed()
    assert not page.broken and not page.outside


TUNED = """import fedlab_widgets as fl
base = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), rounds=3)
fl.SweepPanel(base, {"method": ["fedavg", "fedprox"]}, seeds=2, out="runs-tuned", workers=1)"""


def test_a_panel_tunes_from_its_control(notebook):
    page = notebook("tuned-sweep", [TUNED], width=1366, height=1100)
    panel = page.page.locator(".fl-sweep")
    panel.get_by_role("checkbox", name="Tune").check(timeout=LONG)
    panel.get_by_text("Tuning: 0 of 18 runs").wait_for(timeout=LONG)
    panel.get_by_role("button", name="Start").click()
    panel.get_by_text("All runs have ended").wait_for(timeout=LONG)
    assert "3 separate seeds" in panel.locator("caption").inner_text()
    panel.get_by_text("Python code").click()
    panel.get_by_text("tune_seeds=3").wait_for(timeout=LONG)
    assert not page.broken and not page.outside
