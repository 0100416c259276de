"""The conventions of the gallery. `test_notebooks.py` runs its notebooks in their short form."""

import ast
import re
from pathlib import Path

import nbformat
import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.experiments.demonstrations.papers import papers

GALLERY = Path(__file__).parents[2] / "notebooks" / "gallery"
every_notebook = pytest.mark.parametrize("path", notebooks(GALLERY), ids=lambda path: path.stem)


def code_cells(path):
    return [cell for cell in nbformat.read(path, as_version=4).cells if cell.cell_type == "code"]


def private_names(code):
    """Imports from the package's modules, names that `fl` does not export, and private attributes of other objects."""
    found = []
    for node in ast.walk(ast.parse(code)):
        if isinstance(node, ast.Import | ast.ImportFrom):
            line = ast.unparse(node)
            if "fedlab_widgets" in line and line != "import fedlab_widgets as fl":
                found.append(line)
        elif isinstance(node, ast.Attribute):
            owner = ast.unparse(node.value)
            private = node.attr.startswith("_") and not node.attr.endswith("__") and owner != "self"
            if private or owner == "fl" and node.attr not in fl.__all__:
                found.append(ast.unparse(node))
    return found


@pytest.mark.parametrize("code", ["from fedlab_widgets.core import events", "import fedlab_widgets.engine",
                                  "fl.core.events", "fl.NoSuchName()", "server._world.keys"])
def test_private_names_are_found(code):
    assert private_names(code)


@pytest.mark.slow
@every_notebook
def test_uses_public_names_only(path):
    assert private_names("\n".join(cell.source for cell in code_cells(path))) == []


@pytest.mark.slow
@every_notebook
def test_saved_outputs_have_a_plot_and_no_warnings_or_paths(path):
    outputs = [output for cell in code_cells(path) for output in cell.outputs]
    assert any(kind.startswith("image/") for output in outputs for kind in output.get("data", ()))
    assert not [output for output in outputs if output.get("name") == "stderr"]
    texts = [output.get("text") or output.data.get("text/plain", "") for output in outputs]
    assert not re.findall(r"(?:^|[\s'\"(])/\w+/\S+", "\n".join(texts))


def test_the_index_lists_every_notebook():
    listed = {paper.notebook for paper in papers().values() if paper.notebook}
    assert listed == {path.relative_to(GALLERY).as_posix() for path in notebooks(GALLERY)}
