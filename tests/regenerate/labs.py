"""Train each lab of a lesson or tutorial without a browser, and store the image that its run leaves."""

import ast
import asyncio
import json
from argparse import Namespace
from pathlib import Path

import nbformat
from nbformat import NotebookNode

from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.widgets.lab.lab import Lab

from .environment import COURSE, isolated, language_of

LABS = [(path, index) for path in notebooks(COURSE) if path.stem != "colab"
        for index, cell in enumerate(json.loads(path.read_bytes())["cells"])
        if cell["cell_type"] == "code" and "fl.Lab(" in "".join(cell["source"])]
NAMES = sorted({path.stem for path, _ in LABS})


def variables(statement: ast.stmt, context: type) -> set[str]:
    return {node.id for node in ast.walk(statement) if isinstance(node, ast.Name) and isinstance(node.ctx, context)}


def statements_of(cells: list[NotebookNode]) -> list[str]:
    """The last cell's statements, after those of earlier cells that it needs. The others may train for minutes."""
    *earlier, own = (ast.parse(cell.source).body for cell in cells if cell.cell_type == "code")
    wanted = {name for statement in own for name in variables(statement, ast.Load)}
    for statement in reversed([statement for cell in earlier for statement in cell]):
        defined = {statement.name} if hasattr(statement, "name") else variables(statement, ast.Store)
        if defined & wanted or isinstance(statement, (ast.Import, ast.ImportFrom)):
            own.insert(0, statement)
            wanted = wanted - defined | variables(statement, ast.Load)
    return [*map(ast.unparse, own)]


def lab_of(cells: list[NotebookNode]) -> Lab:
    """The lab that the last cell shows, or whose parts it shows if it is named `lab`."""
    *before, last = statements_of(cells)
    scope = {"__name__": "__main__"}
    exec("\n".join(before), scope)
    shown = eval(last, scope)
    return shown if isinstance(shown, Lab) else scope["lab"]


def store_lab(path: Path, index: int) -> None:
    note = nbformat.read(path, as_version=4)
    lab = lab_of(note.cells[:index + 1])
    lab.bar.speed.value = 0.0
    if not lab._state.is_live:
        lab.start()
    asyncio.run(lab.wait(600))
    note.cells[index].outputs = [nbformat.v4.new_output("display_data", lab._saved.picture())]
    lab.retire()
    nbformat.write(note, path)


def write(names: list[str], options: Namespace) -> None:
    for path, index in LABS:
        if path.stem in names:
            with isolated(f"{path.stem}, cell {index}") as monkeypatch:
                monkeypatch.setenv("FEDLAB_LANGUAGE", language_of(path))
                store_lab(path, index)
