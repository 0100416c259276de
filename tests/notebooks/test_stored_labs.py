"""Every lab in a lesson or tutorial stores the picture that its run leaves. This renews them, without a browser:

FEDLAB_LABS=1 pytest -n 0 tests/notebooks/test_stored_labs.py
"""

import ast
import asyncio
import os
import re
from base64 import b64decode
from pathlib import Path
from xml.etree import ElementTree

import nbformat
import pytest

from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.widgets.lab.run_chips import visible_runs
from fedlab_widgets.widgets.lab.saved_picture import still

LABS = [pytest.param(path, index, id=f"{path.stem}-{index}")
        for path in notebooks(Path(__file__).parents[2] / "notebooks") if path.stem != "colab"
        for index, cell in enumerate(nbformat.read(path, as_version=4).cells)
        if cell.cell_type == "code" and "fl.Lab(" in cell.source]


def names(statement, context):
    return {node.id for node in ast.walk(statement) if isinstance(node, ast.Name) and isinstance(node.ctx, context)}


def lab_of(cells):
    """The lab that the last cell shows. Of earlier cells, which may train for minutes, only what it needs runs."""
    *earlier, own = (ast.parse(cell.source).body for cell in cells if cell.cell_type == "code")
    wanted = {name for statement in own for name in names(statement, ast.Load)}
    for statement in reversed([statement for cell in earlier for statement in cell]):
        defined = {statement.name} if hasattr(statement, "name") else names(statement, ast.Store)
        if defined & wanted or isinstance(statement, (ast.Import, ast.ImportFrom)):
            own.insert(0, statement)
            wanted = wanted - defined | names(statement, ast.Load)
    scope = {"__name__": "__main__"}
    exec("\n".join(map(ast.unparse, own[:-1])), scope)
    return eval(ast.unparse(own[-1]), scope)


@pytest.mark.skipif("FEDLAB_LABS" not in os.environ, reason="FEDLAB_LABS is not set")
@pytest.mark.parametrize("path, index", LABS)
def test_save_labs(path, index, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de" if path.parent.name == "de" else "en")
    note = nbformat.read(path, as_version=4)
    lab = lab_of(note.cells[:index + 1])
    lab.bar.speed.value = 0.0
    lab.start()
    asyncio.run(lab.wait(600))
    note.cells[index].outputs = [nbformat.v4.new_output("display_data", still(visible_runs(lab.board)))]
    lab.retire()
    nbformat.write(note, path)


@pytest.mark.parametrize("path, index", LABS)
def test_a_lab_stores_its_stage(path, index):
    [output] = nbformat.read(path, as_version=4).cells[index].outputs
    image = re.search(r'<img [^>]*src="data:image/svg\+xml;base64,([^"]+)"', output.data["text/html"])
    assert ElementTree.fromstring(b64decode(image[1])).find(".//*[@class='fl-federation']") is not None
