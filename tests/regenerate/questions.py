"""Store the text of each question as the output of its cell, without running the lesson."""

from argparse import Namespace
from pathlib import Path

import nbformat
from nbformat.v4 import new_output

from fedlab_widgets.course.teacher import asked_in

from .environment import COURSE, isolated, language_of

NAMES = {path.stem: path for folder in (COURSE, COURSE / "de") for path in sorted(folder.glob("[0-9][0-9]_*.ipynb"))}


def store_questions(path: Path) -> None:
    note = nbformat.read(path, as_version=4)
    for cell in note.cells:
        if cell.cell_type == "code" and (asked := asked_in(cell.source)):
            cell.outputs = [new_output("display_data", {"text/markdown": question.markdown()}) for question in asked]
    nbformat.write(note, path)


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with isolated(name) as monkeypatch:
            monkeypatch.setenv("FEDLAB_LANGUAGE", language_of(NAMES[name]))
            store_questions(NAMES[name])
