"""Train each lab of a lesson or tutorial without a browser, and store the image that its run leaves."""

import asyncio
import json
from argparse import Namespace
from pathlib import Path

import nbformat

from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.widgets.lab import open_labs

from ..website.cells import lab_of
from .environment import COURSE, isolated, language_of

LABS = [(path, index) for path in notebooks(COURSE) if path.stem != "colab"
        for index, cell in enumerate(json.loads(path.read_bytes())["cells"])
        if cell["cell_type"] == "code" and "fl.Lab(" in "".join(cell["source"])]
NAMES = sorted({path.stem for path, _ in LABS})


def store_lab(path: Path, index: int) -> None:
    note = nbformat.read(path, as_version=4)
    lab = lab_of(note.cells[:index + 1])
    lab.bar.speed.value = 0.0
    if not lab._state.is_live:
        lab.start()
    asyncio.run(lab.wait(600))
    note.cells[index].outputs = [nbformat.v4.new_output("display_data", lab._saved.picture())]
    lab.retire()
    open_labs._OPEN.clear()   # or the next lab would take over its runs
    nbformat.write(note, path)


def write(names: list[str], options: Namespace) -> None:
    for path, index in LABS:
        if path.stem in names:
            with isolated(f"{path.stem}, cell {index}") as monkeypatch:
                monkeypatch.setenv("FEDLAB_LANGUAGE", language_of(path))
                store_lab(path, index)
