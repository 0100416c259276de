"""Run the lessons in JupyterLab, and store what a reader sees before running them:

FEDLAB_LESSONS=1 pytest -n 0 tests/browser/course/test_lesson_outputs.py

A cell that asks a question stores its text, and tests/notebooks/test_stored_labs.py stores the picture of a lab.
Any other cell stores its output only if it has the tag "stored".
`-k questions` refreshes the questions alone, without running anything.
"""

import base64
import io
import os
import re
import runpy
from pathlib import Path

import nbformat
import pytest
from nbformat.v4 import new_output
from PIL import Image, ImageOps

from fedlab_widgets.course.teacher import asked_in

pytestmark = [pytest.mark.browser,
              pytest.mark.skipif("FEDLAB_LESSONS" not in os.environ, reason="FEDLAB_LESSONS is not set")]

COURSE = Path(__file__).parents[3] / "notebooks"
LESSONS = [path for folder in (COURSE, COURSE / "de") for path in sorted(folder.glob("[0-9][0-9]_*.ipynb"))]
every_lesson = pytest.mark.parametrize("path", LESSONS, ids=lambda path: path.stem)
tutorials = runpy.run_path(str(Path(__file__).with_name("test_tutorial_outputs.py")))
WIDGET = "application/vnd.jupyter.widget-view+json"
CAPTION = "*A picture. Run the cell for the interactive version.*"
RUN = """async code => { const { commands, shell } = window.jupyterapp;
    await commands.execute('notebook:insert-cell-below');
    const cell = shell.currentWidget.content.activeCell;
    cell.model.sharedModel.setSource(code);
    await commands.execute('notebook:run-cell');
    return cell.model.outputs.toJSON(); }"""


def framed(png):
    """A screenshot with a white margin, for dark pages. Only a large one loses colours: pale fills would vanish."""
    saved = io.BytesIO()
    ImageOps.expand(Image.open(io.BytesIO(png)).convert("RGB"), 10, "white").save(saved, "png", optimize=True)
    if saved.tell() > 30_000:
        return tutorials["picture"](saved.getvalue())
    return new_output("display_data", {"image/png": base64.b64encode(saved.getvalue()).decode()})


def static(output, page, cell):
    """An output as text, a table or a PNG: GitHub, and JupyterLab for an untrusted notebook, show nothing else."""
    data = output.get("data", {})
    html = "".join(data.get("text/html", ""))
    if "".join(data.get("text/plain", "")) in ("Output()", "") and output["output_type"] != "stream":
        return []   # what is left of a progress bar
    if {*data} == {"text/plain"}:
        return [new_output("display_data", data)]
    if output["output_type"] == "stream" or html.startswith("<div>") and 'class="dataframe"' in html:
        return tutorials["static"](output, cell)
    shown = cell.locator(".jp-OutputArea-output").last
    drawing = shown.locator(".js-plotly-plot, .fl-playground, .fl-chart, canvas, img, svg").first
    drawing.wait_for(timeout=120_000)
    if drawing.evaluate("e => e.tagName != 'DIV'"):
        drawing = shown
    drawing.evaluate("e => e.scrollIntoView({block: 'center'})")
    page.settle()
    picture = framed(drawing.screenshot())
    label = re.search(r'aria-label="([^"]+)"', html)
    picture.data["text/plain"] = label[1] if label else "Picture of the cell's output"
    return [picture, new_output("display_data", {"text/markdown": CAPTION})] if WIDGET in data else [picture]


@every_lesson
def test_save_questions(path, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de" if path.parent.name == "de" else "en")
    note = nbformat.read(path, as_version=4)
    for cell in note.cells:
        if cell.cell_type == "code" and (asked := asked_in(cell.source)):
            cell.outputs = [new_output("display_data", {"text/markdown": question.markdown()}) for question in asked]
    nbformat.write(note, path)


@every_lesson
def test_save_figures(path, notebook):
    note = nbformat.read(path, as_version=4)
    page = notebook(path.stem, [""], width=960, height=1100, run=False)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    for source in note.cells:
        if source.cell_type != "code" or asked_in(source.source):
            continue
        outputs = page.page.evaluate(RUN, source.source)
        cell = page.page.locator(".jp-Cell.jp-mod-active")
        assert not [one for one in outputs if one["output_type"] == "error" or one.get("name") == "stderr"]
        if "fl.Lab(" in source.source:
            continue
        if "stored" not in source.metadata.get("tags", ()):
            source.outputs = []
        else:
            source.outputs = [kept for output in outputs for kept in static(output, page, cell)]
    assert not page.broken and not page.outside
    nbformat.write(note, path)
