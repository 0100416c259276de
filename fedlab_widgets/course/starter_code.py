"""Checks that a teacher has not left a working solution where the students' starter code belongs."""

from __future__ import annotations

import re

from ..core.errors import BadInput
from .folder import course_source
from .lesson import Call, Lesson

MARKED_SOLUTION = re.compile(r"### BEGIN SOLUTION.*?### END SOLUTION", re.S)  # which nbgrader does not release


def refuse_solved(lesson: Lesson) -> None:
    """Run a lesson up to its last coding question, and raise BadInput if the code of one passes its check."""
    exercises = {code: calls for code in lesson.code if (calls := _exercises(lesson, code))}
    if not exercises or _is_installed(lesson):
        return
    from .slides import run_notebook

    last = max(map(lesson.code.index, exercises))

    def with_assertion(code: str) -> str:
        if lesson.code.index(code) > last:
            return ""
        released = MARKED_SOLUTION.sub("pass", lesson.answered(code, Call.submitted))
        if code not in exercises:
            return released
        passes = " or ".join(map(_passes, exercises[code]))
        return f"{released}\nfrom {__package__}.questions import find\nassert {passes}"

    for cell in run_notebook(lesson.path, with_assertion, lesson.copy_files)["cells"]:
        is_checked = cell["cell_type"] == "code" and cell["source"] in exercises
        if is_checked and not any(output["output_type"] == "error" for output in cell["outputs"]):
            names = " or ".join(map(Call.submitted, exercises[cell["source"]]))
            raise BadInput(
                f"{lesson.path}: {names} already passes its check, so students would get the solution; put the "
                "starter code back, and keep yours in the question's `solution`"
            )


def _passes(call: Call) -> str:
    question = call.question
    return f"find({question.name!r}, {str(question.lesson.parent.resolve())!r}).mark({call.submitted()}).right"


def _exercises(lesson: Lesson, code: str) -> list[Call]:
    return [call for call in lesson.calls(code) if call.question.check and call.submitted()]


def _is_installed(lesson: Lesson) -> bool:
    """Whether it is a lesson of the package with unchanged code."""
    return any(Lesson.read(path).code == lesson.code for path in course_source().rglob(lesson.path.name))
