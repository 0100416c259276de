"""Run the gallery's notebooks at full length, and store their outputs."""

from argparse import Namespace
from pathlib import Path

import nbformat
import pandas as pd
import plotly.graph_objects as go
from nbclient import NotebookClient
from nbformat import NotebookNode

import fedlab_widgets as fl
from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.course.slides.run_notebook import ipc_config
from fedlab_widgets.drawing.figure import Figure

from ..stored_png import decoded, small_png
from .environment import COURSE, isolated
from .outputs import PLOTLY, image_output, table_output

WIDGET = "application/vnd.jupyter.widget-view+json"
NAMES = {path.stem: path for path in notebooks(COURSE / "gallery")}


def static(output: NotebookNode) -> NotebookNode:
    data = output.get("data", {})
    if PLOTLY in data:
        figure = go.Figure(data[PLOTLY]["data"], data[PLOTLY]["layout"])
        rendered = Figure("plot", figure, pd.DataFrame()).save("plot.png", width="page")
        return image_output(small_png(decoded(rendered.read_bytes()), width=840))
    if 'class="dataframe"' in (html := data.get("text/html", "")):
        return table_output(html)
    return output


def state_version(note: NotebookNode, version: str) -> None:
    """End the notebook with the version that saved its outputs."""
    cell = nbformat.v4.new_markdown_cell(f"*The outputs above were saved with version {version}.*", id="saved-with")
    note.cells = [*(each for each in note.cells if each.get("id") != cell.id), cell]


def store_outputs(path: Path) -> None:
    note = nbformat.read(path, as_version=4)
    note.cells.append(nbformat.v4.new_code_cell("import time; print(round(time.process_time()), 'CPU seconds')"))
    with ipc_config() as config:
        NotebookClient(note, record_timing=False, coalesce_streams=True, config=config).execute()
    print("   ", note.cells.pop().outputs[0].text, end="")
    for cell in note.cells:
        if cell.cell_type == "code":
            cell.outputs = [static(output) for output in cell.outputs   # without progress bars
                            if WIDGET not in output.get("data", {}) and output.get("data", {}).get("text/plain") != ""]
    note.metadata.pop("widgets", None)
    state_version(note, fl.__version__)
    nbformat.write(note, path)


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with isolated(name) as monkeypatch:
            monkeypatch.setenv("PLOTLY_RENDERER", "plotly_mimetype")
            store_outputs(NAMES[name])
