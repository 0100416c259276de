"""Run the tutorials in JupyterLab, and store their outputs as text, tables and small images."""

from argparse import Namespace
from collections.abc import Callable
from pathlib import Path

import nbformat
from nbformat import NotebookNode
from playwright.sync_api import Locator

from fedlab_widgets.course.folder import notebooks

from ..browser.page import Page
from ..stored_png import decoded, small_png
from .environment import COURSE, in_jupyterlab
from .outputs import PLOTLY, image_output, printed_output, table_output

NAMES = {path.stem: path for path in notebooks(COURSE / "tutorials")}


def static(output: dict, cell: Locator) -> list[NotebookNode]:
    """What is kept of an output. Warnings and a run's own display name paths, and widgets need a kernel."""
    data = output.get("data", {})
    assert output["output_type"] != "error", output
    if output.get("name") == "stdout":
        return [printed_output(output)]
    if PLOTLY in data:
        return [image_output(small_png(decoded(cell.locator(".js-plotly-plot").screenshot())))]
    if 'class="dataframe"' in (html := "".join(data.get("text/html", ""))):
        return [table_output(html)]
    return []


def store_outputs(path: Path, notebook: Callable[..., Page]) -> None:
    note = nbformat.read(path, as_version=4)
    page = notebook(path.stem, [""], width=1300, height=1100, run=False)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    for number, source in enumerate((cell for cell in note.cells if cell.cell_type == "code"), 1):
        outputs = page.outputs_of(source.source)
        cell = page.page.locator(".jp-Cell.jp-mod-active")
        source.execution_count = number
        shown = [kept for output in outputs for kept in static(output, cell)]
        if "fl.Lab(" not in source.source and not source.source.startswith("%pip"):   # pip prints paths
            source.outputs = shown
    assert not page.broken and not page.outside
    nbformat.write(note, path)


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with in_jupyterlab(name) as notebook:
            store_outputs(NAMES[name], notebook)
