"""Marking stored answers again: the marks in a handed-in `answers.json` are the student's own file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ..runs.store.answer_sheet import Answered, AnswerFile
from .questions import Question, translations


def is_right(versions: list[Question], answer: str) -> bool:
    """Whether a stored number or choice is right, in any language in which the question exists."""
    question = versions[0]
    if not question.choices:
        return bool(question.mark(answer).right)
    return any(one.current(answer) == ", ".join(choice for choice in one.choices if choice in one.right)
               for one in versions)


def mark_again(versions: list[Question], answered: Answered) -> bool:
    """Replace the stored kind and marks. Returns False if the marks stay: for code, or without a key."""
    if versions:
        answered.kind = versions[0].kind
    if not versions or versions[0].answer is None or versions[0].check:
        return False
    for one in answered.tries:
        one.right, one.wrong_unit = is_right(versions, one.answer), versions[0].wrong_unit(one.answer)
    return True


def assert_point(name: str, key: Any, texts: str | Path) -> None:
    """The hidden test of an nbgrader assignment: raise AssertionError unless the stored answer earns its point."""
    answered = AnswerFile().read().questions.get(name, Answered())
    mark_again(translations(name, texts, key), answered)
    if not answered.points:
        raise AssertionError(f"{name}: the answer is missing or wrong.")
