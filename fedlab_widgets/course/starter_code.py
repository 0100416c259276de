"""Checks that a teacher has not left a working solution where the students' starter code belongs."""

from __future__ import annotations

import ast

from ..core.errors import BadInput
from .folder import course_source
from .lesson import Call, Lesson, parse


def refuse_solved(lesson: Lesson) -> None:
    """Raise BadInput if the code of an exercise passes its check. The lesson runs only if some code looks complete."""
    complete = {code: calls for code in lesson.code if (calls := _complete_exercises(lesson, code))}
    if not complete or _is_installed(lesson):
        return
    from .slides import run_notebook

    last = max(map(lesson.code.index, complete))

    def with_assertion(code: str) -> str:
        if code not in complete:
            return code if lesson.code.index(code) < last else ""
        passes = " or ".join(map(_passes, complete[code]))
        return f"{lesson.answered(code, Call.submitted)}\nfrom {__package__}.questions import find\nassert {passes}"

    for cell in run_notebook(lesson.path, with_assertion, lesson.copy_files)["cells"]:
        is_checked = cell["cell_type"] == "code" and cell["source"] in complete
        if is_checked and not any(output["output_type"] == "error" for output in cell["outputs"]):
            names = " or ".join(map(Call.submitted, complete[cell["source"]]))
            raise BadInput(
                f"{lesson.path}: {names} already passes its check, so students would get the solution; put the "
                "starter code back, and keep yours in the question's `solution`"
            )


def _passes(call: Call) -> str:
    question = call.question
    return f"find({question.name!r}, {str(question.lesson.parent.resolve())!r}).mark({call.submitted()}).right"


def _complete_exercises(lesson: Lesson, code: str) -> list[Call]:
    """The coding questions of a cell whose answer has no gap for the students."""
    unfinished = _unfinished_names(lesson)
    return [call for call in lesson.calls(code) if call.question.check and call.submitted() not in {"", *unfinished}]


def _unfinished_names(lesson: Lesson) -> set[str]:
    """The functions and classes that have a gap wherever the lesson defines them. nbgrader cuts marked solutions."""
    with_gap, without = set[str](), set[str]()
    for code in lesson.code:
        for node in parse(code).body:
            if isinstance(node, ast.FunctionDef | ast.ClassDef):
                has_gap = "### BEGIN SOLUTION" in code or any(map(_is_stub, ast.walk(node)))
                (with_gap if has_gap else without).add(node.name)
    return with_gap - without


def _is_stub(node: ast.AST) -> bool:
    """Whether it is a function whose only code is `...`. Elsewhere the dots may be left beside a solution."""
    if not isinstance(node, ast.FunctionDef):
        return False
    statements = node.body[1:] if ast.get_docstring(node) else node.body
    return [*map(ast.unparse, statements)] == ["..."]


def _is_installed(lesson: Lesson) -> bool:
    """Whether it is a lesson of the package with unchanged code. Their complete exercises have a planted bug."""
    return any(Lesson.read(path).code == lesson.code for path in course_source().rglob(lesson.path.name))
