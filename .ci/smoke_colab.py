"""Run the cell with which notebooks/colab.ipynb installs the package, on a wheel instead of a Git address."""

import json
import sys
from pathlib import Path

from IPython.core.interactiveshell import InteractiveShell

NOTEBOOK = Path(__file__).parents[1] / "notebooks" / "colab.ipynb"

cells = json.loads(NOTEBOOK.read_text(encoding="utf-8"))["cells"]
source = next("".join(cell["source"]) for cell in cells if cell["cell_type"] == "code")
source = source.replace('ADDRESS = ""', f"ADDRESS = {sys.argv[1]!r}").replace("git+{ADDRESS}", "{ADDRESS}")
InteractiveShell.instance().run_cell(source).raise_error()
