"""A lesson in JupyterLab before and after it runs: everything shows once, and no answer or progress bar shows."""

import shutil
from pathlib import Path

import nbformat
import pytest

from fedlab_widgets.course.questions import find

pytestmark = [pytest.mark.browser, pytest.mark.release]
LESSON = Path(__file__).parents[3] / "notebooks" / "04_clients_that_differ.ipynb"
SWEEP = """quick = fl.Experiment(task="digits", partition=fl.IID(clients=2), rounds=1)
len(fl.sweep(quick, {"local.epochs": [1, 2]}, seeds=1).data) * 1000"""


def test_an_untrusted_lesson_shows_its_lab_until_the_live_one_replaces_it(notebook, server):
    shutil.copy(LESSON.with_name("00_the_lab.ipynb"), server[1] / "stored-lab.ipynb")
    page = notebook("stored-lab", run=False)
    picture = page.page.locator(".fedlab-still img")
    picture.wait_for()
    assert not page.page.evaluate("() => window.jupyterapp.shell.currentWidget.content.model.cells.get(1).trusted")
    assert picture.evaluate("image => image.decode().then(() => image.width)") > 600
    page.run_all()
    page.page.locator(".flb-stage").wait_for(state="attached", timeout=120_000)
    assert not picture.count() and not page.broken


def test_before_and_after_running(notebook, server):
    note = nbformat.read(LESSON, as_version=4)
    kept = ("import fedlab_widgets", "where-pulls-cancel", "fl.diagram", "<details>")
    note.cells = [next(cell for cell in note.cells if text in cell.source) for text in kept]
    note.cells.append(nbformat.v4.new_code_cell(SWEEP))
    nbformat.write(note, server[1] / "stored.ipynb")
    page = notebook("stored", height=1600, run=False)
    shown = page.page.locator(".jp-NotebookPanel:visible")
    question = shown.get_by_text(find("where-pulls-cancel").question[-20:]).filter(visible=True)
    diagrams = shown.locator(".jp-OutputArea-output").locator("img, svg[role=img]")
    question.wait_for()
    diagrams.wait_for()
    assert diagrams.evaluate("image => image.naturalWidth") > 600
    shown.locator("details summary").wait_for()
    assert not shown.locator("details p").is_visible()

    page.run_all()
    page.output("2000").wait_for(timeout=180_000)
    shown.locator(".fl-ask").wait_for()
    page.settle()
    assert question.count() == 1 and diagrams.evaluate_all("all => all.map(one => one.tagName)") == ["svg"]
    assert shown.locator(".jp-OutputArea").last.inner_text().split()[-1:] == ["2000"]
    assert "runs," not in shown.inner_text() and "Error displaying" not in shown.inner_text() and not page.broken
