"""Fill the result blocks of the teaching notes from their lessons. The contributing guide describes the blocks."""

import hashlib
import re
from argparse import Namespace
from pathlib import Path

import nbformat
from bs4 import BeautifulSoup
from nbformat import NotebookNode

from fedlab_widgets.course.slides import run_notebook
from fedlab_widgets.course.teacher import asked_in, errors_of, lessons, teacher_folder

from .environment import COURSE, isolated
from .outputs import PLOTLY

BLOCK = re.compile(
    r"(?P<start><!-- (?P<kind>output|python):\s(?P<code>.*?)\s-->)\n(?P<text>.*?)<!-- end ?(?P<digest>\w*) -->", re.S
)
# Runs in the kernel after the lesson, so that a block can read a plot's data without training again.
VALUE_OF = """
_cell_values = {In[number]: value for number, value in Out.items()}

def value_of(code):
    (value,) = [value for source, value in _cell_values.items() if code in source]
    return value
"""


def notes_of(lesson: Path) -> Path:
    return COURSE / "teachers" / f"{lesson.stem}.md"


NAMES = {path.stem: path for path in lessons(COURSE) if BLOCK.search(notes_of(path).read_text(encoding="utf-8"))}


def markdown_table(html: str) -> str:
    rows = [
        [cell.get_text().strip() for cell in row.select("th, td") for _ in range(int(cell.get("colspan", 1)))]
        for row in BeautifulSoup(html, "html.parser").select("tr")
    ]
    width = max(map(len, rows))
    rows = [[""] * (width - len(row)) + row for row in rows]  # pandas omits repeated labels of an index
    rows.insert(1, ["---"] * width)
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def results(cell: NotebookNode) -> str:
    """A cell's printed lines, tables and values, as Markdown."""
    printed = "".join(output.text for output in cell.outputs if output.get("name") == "stdout")
    parts = [f"```text\n{printed.rstrip()}\n```"] if printed.strip() else []
    for data in (output.get("data", {}) for output in cell.outputs):
        if PLOTLY in data:  # its HTML is a table of every point
            continue
        if "<table" in data.get("text/html", ""):
            parts.append(markdown_table(data["text/html"]))
        elif "text/markdown" in data:
            parts.append(data["text/markdown"])
        elif set(data) == {"text/plain"}:
            parts.append(f"```text\n{data['text/plain']}\n```")
    if not parts:
        raise ValueError(f"this code shows no text or table:\n{cell.source}")
    return "\n" + "\n\n".join(parts) + "\n\n"


def cell_index(block: re.Match[str], cells: list[NotebookNode]) -> int:
    found = [i for i, cell in enumerate(cells) if cell.cell_type == "code" and block["code"] in cell.source]
    if len(found) != 1:
        raise ValueError(f"{block['start']} must match one code cell, but matches {len(found)}")
    return found[0]


def digest(block: re.Match[str], text: str, cells: list[NotebookNode]) -> str:
    """Changes if a block, the lesson's code or a model solution is edited."""
    code = [cell.source for cell in cells if cell.cell_type == "code"]
    solutions = [question.solution for source in code for question in asked_in(source)]
    return hashlib.sha256("\n".join([block["start"], text, *code, *solutions]).encode()).hexdigest()[:8]


def is_current(block: re.Match[str], cells: list[NotebookNode]) -> bool:
    return block["digest"] == digest(block, block["text"], cells)


def run_solved(lesson: Path, further_code: list[str]) -> list[NotebookNode]:
    """Run the solved lesson with further cells at its end, and return all cells."""
    with isolated(lesson.stem):
        solved = teacher_folder(Path("teacher")) / "solved" / lesson.name
        note = nbformat.read(solved, as_version=4)
        note.cells += map(nbformat.v4.new_code_cell, further_code)
        nbformat.write(note, solved)
        ran = run_notebook(solved)
    assert not errors_of(ran), errors_of(ran)
    return ran["cells"]


def refreshed(lesson: Path, again: bool = False) -> str:
    """The lesson's notes with current results. Its stored outputs will not do: they are of the unsolved lesson."""
    notes = notes_of(lesson).read_text(encoding="utf-8")
    cells = nbformat.read(lesson, as_version=4).cells
    blocks = [*BLOCK.finditer(notes)]
    if not again and all(is_current(block, cells) for block in blocks):
        return notes
    further_code = [VALUE_OF, *(block["code"] for block in blocks if block["kind"] == "python")]
    ran = run_solved(lesson, further_code)

    def filled(block: re.Match[str]) -> str:
        if block["kind"] == "output":
            text = results(ran[cell_index(block, cells)])
        else:
            text = results(ran[len(cells) + further_code.index(block["code"])])
        return f"{block['start']}\n{text}<!-- end {digest(block, text, cells)} -->"

    return BLOCK.sub(filled, notes)


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        notes_of(NAMES[name]).write_text(refreshed(NAMES[name], options.again), encoding="utf-8")
