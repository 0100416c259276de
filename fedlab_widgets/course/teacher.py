"""What a teacher needs beside the course: every lesson with its answers filled in, the notes, and all questions."""

from __future__ import annotations

import json
import os
import re
import shutil
import warnings
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any
from urllib.parse import quote
from uuid import uuid4

from ..core.errors import BadInput
from ..widgets.kit.glossary import GLOSSARY
from .folder import FIRST, course_source
from .lesson import Call, Lesson, parse
from .questions import Question
from .starter_code import refuse_solved

DEFINED = re.compile(r"^(?:def|class) (\w+)", re.M)
SOLUTION = "\n\n\n# Complete the code above, then delete the lines below.\n### BEGIN SOLUTION\n{}\n### END SOLUTION"
HIDDEN_TESTS = ("\n### BEGIN HIDDEN TESTS\nfrom fedlab_widgets.course.grading import assert_point\n{}\n"
                "### END HIDDEN TESTS")


def teacher_folder(target: Path, course: Path | None = None) -> Path:
    """Export a course, by default the installed one, into a new folder. Raises BadInput for one that is there already.

    `solved/` holds the lessons with every answer given rightly, `notes/` what is measured in each lesson, its minutes
    and where students go wrong, `questions.md` every question with hints, answer and explanation, `terms.md` every term
    in a sentence with an example, and `source/` the lessons as assignments for nbgrader.
    """
    source = course or course_source()
    found = [Lesson.read(path) for path in lessons(source)]
    written = ["solved", "notes", "slides", "questions.md", "terms.md", *(f"source/{each.path.stem}" for each in found)]
    if taken := [name for name in written if os.path.lexists(target / name)]:
        raise BadInput(f"{target} already contains {taken[0]}; choose another folder")
    for lesson in found:
        refuse_solved(lesson)
    try:
        for folder in ("solved", "notes"):
            (target / folder).mkdir(parents=True)
    except OSError as error:
        raise BadInput(f"{target} cannot be written ({error.strerror}); choose another folder") from None
    sheet = ["# Questions and answers"]
    for lesson in found:
        name = lesson.path.stem
        for call in sorted(lesson.unread):
            warnings.warn(f"{name}: {call} is not exported; give the question and texts= as strings, outside "
                          "functions and magics", stacklevel=2)
        for notes in filter(Path.is_file, (root / "teachers" / f"{name}.md" for root in (course_source(), source))):
            shutil.copyfile(notes, target / "notes" / notes.name)
        (target / "source" / name).mkdir(parents=True)
        # The saved state of a question's widget has the feedback on the teacher's own answers.
        metadata = {key: value for key, value in lesson.note.get("metadata", {}).items() if key != "widgets"}
        for folder, cells in (("solved", _solved(lesson)), (f"source/{name}", _assignment(lesson))):
            lesson.copy_files(target / folder, keys=folder == "solved")
            text = json.dumps(lesson.note | {"cells": [*cells], "metadata": metadata}, indent=1, ensure_ascii=False)
            (target / folder / lesson.path.name).write_text(text, encoding="utf-8")
        title = re.match(r"#+ (.+)", "".join(line for cell in lesson.note["cells"][:1] for line in cell["source"]))
        sheet += [f"## {title[1] if title else name}", *map(_told, dict.fromkeys(lesson.questions))]
    (target / "questions.md").write_text("\n\n".join(sheet) + "\n", encoding="utf-8")
    terms = [f"**{name}.** {word.sentence} *Example:* {word.example}" for name, word in sorted(GLOSSARY.items())]
    (target / "terms.md").write_text("\n\n".join(["# Terms", *terms]) + "\n", encoding="utf-8")
    return target


def write_slides(folder: Path, said: Callable[[str], None] = lambda lesson: None, course: Path | None = None) -> None:
    """Write `slides/<lesson>.html` into a teacher's folder. Each lesson runs once, tasks solved where asked.

    `said` hears which lesson is next. What a failing cell would have shown is missing, and a warning says so.
    """
    from .slides import deck, page, run_notebook

    (folder / "slides").mkdir(exist_ok=True)
    for path in lessons(course or course_source()):
        said(path.stem)
        lesson = Lesson.read(path)
        ran = run_notebook(path, partial(_with_answers, lesson), lesson.copy_files)
        for error in errors_of(ran):
            warnings.warn(f"a cell of {path.stem} failed ({error}); its slides lack its output", stacklevel=2)
        slides = deck(ran, lesson.asked_in, path.parent)
        (folder / "slides" / f"{path.stem}.html").write_text(page(slides), encoding="utf-8")


def errors_of(ran: dict) -> list[str]:
    """What went wrong in the cells of a notebook that has run."""
    return [f"{output['ename']}: {output['evalue']}" for cell in ran["cells"] for output in cell.get("outputs", ())
            if output["output_type"] == "error"]


def lessons(source: Path) -> list[Path]:
    """The notebooks in a folder and directly below it, except those that the package ships for other purposes."""
    found, installed = dict[str, Path](), course_source()
    for path in (*sorted(source.glob("[!.]*.ipynb")), *sorted(source.glob("[!.]*/[!.]*.ipynb"))):
        name = path.relative_to(source).as_posix()
        own = not (installed / name).exists() and not name.startswith("solved/")
        if (own or name != FIRST and re.match(r"\d\d_|seminar/", name)) and found.setdefault(path.stem, path) != path:
            raise BadInput(f"the lessons {found[path.stem]} and {path} have the same name; rename one")
    if not found:
        raise BadInput(f"{source} contains no lessons; give the folder that holds your notebooks")
    return [*found.values()]


def asked_in(code: str) -> list[Question]:
    """The questions that the code of a cell asks."""
    return Lesson({"cells": []}).asked_in(code)


def _pieces(lesson: Lesson, code: str) -> list[str]:
    """A cell, cut before and after each statement that asks a question."""
    lines, cuts = code.split("\n"), {0}
    for call in lesson.calls(code):
        statement = [one for one in parse(code).body if one.lineno <= call.node.lineno][-1]
        cuts |= {statement.lineno - 1, statement.end_lineno or 0}
    pieces = ["\n".join(lines[start:end]).strip("\n") for start, end in pairwise(sorted({*cuts, len(lines)}))]
    return [piece for piece in pieces if piece.strip()] or [code]


def _with_answers(lesson: Lesson, code: str) -> str:
    """A cell with its questions answered. A solution goes directly above its question, so the starter code stays."""
    parts = []
    for piece in _pieces(lesson, code):
        parts += [*(question.solution.strip() for question in lesson.asked_in(piece)), lesson.answered(piece, _right)]
    return "\n\n".join(filter(None, parts))


def _solved(lesson: Lesson) -> list[dict]:
    return [cell | {"source": _with_answers(lesson, "".join(cell["source"])).splitlines(keepends=True)}
            if cell["cell_type"] == "code" else cell for cell in lesson.note["cells"]]


def _assignment(lesson: Lesson) -> Iterator[dict]:
    """The cells for nbgrader. It locks a graded cell and grades it as a whole, so each question gets its own."""
    tasks = {call.submitted(): call.question for code in lesson.code for call in lesson.calls(code)
             if call.question.check}
    later = [question.name for question in lesson.questions]
    for cell in lesson.note["cells"]:
        if cell["cell_type"] != "code":
            yield cell
            continue
        for number, code in enumerate(_pieces(lesson, "".join(cell["source"]))):
            asked, metadata = lesson.asked_in(code), dict[str, Any]()
            del later[:len(asked)]   # a question that is asked again is graded the last time
            marked = {one.name: one for one in asked if one.has_key and not one.prediction and one.name not in later}
            code = lesson.answered(code, Call.submitted if marked else lambda call: call.answer)
            if marked:
                code += _hidden_tests(lesson, marked.values())
                metadata = _nbgrader(next(iter(marked)), grade=True, locked=True, points=len(marked))
            elif written := [tasks.pop(name) for name in DEFINED.findall(code) if name in tasks]:
                # Without a solution region nbgrader would replace the whole cell, and with it the starter code.
                code += SOLUTION.format("\n\n\n".join(question.solution.strip() for question in written))
                metadata = _nbgrader(f"{written[0].name}-code", solution=True)
            if number:
                cell = cell | {"outputs": [], "metadata": {}} | ({"id": uuid4().hex} if "id" in cell else {})
            yield cell | {"metadata": cell["metadata"] | metadata, "source": code.splitlines(keepends=True)}


def _hidden_tests(lesson: Lesson, questions: Iterable[Question]) -> str:
    """The keys that the students' question files lack. nbgrader removes them for the release, and grades with them."""
    tests = [f"assert_point({one.name!r}, {_key(one)}, {texts!r})"
             for one in questions if (texts := lesson.copied_texts(one)) and not one.check]
    return HIDDEN_TESTS.format("\n".join(tests)) if tests else ""


def _nbgrader(name: str, **what: Any) -> dict:
    return {"nbgrader": {"schema_version": 3, "grade_id": quote(name, safe="").replace("%", "_").replace(".", "_"),
                         "grade": False, "locked": False, "solution": False, "task": False, **what}}


def _right(call: Call) -> str:
    """The right answer as it stands in code."""
    question = call.question
    if question.check:
        return question.wanted if question.solution else call.answer
    return _key(question) if question.has_key else call.answer


def _key(question: Question) -> str:
    return repr(list(question.right) if question.several else question.answer)


def _told(question: Question) -> str:
    choices = [f"- {choice}" for choice in question.choices]
    answer = f"```python\n{question.solved()}\n```" if question.check else question.solved()
    if question.has_key and not question.check:
        answer = f"*Answer:* {answer}"
    unmarked = " *(unmarked)*" if question.prediction or not question.has_key else ""
    return "\n\n".join(filter(None, [f"**{question.name}.** {question.question}{unmarked}", "\n".join(choices),
                                     f"*Hints:* {' / '.join(question.hints)}", answer, question.explain]))
