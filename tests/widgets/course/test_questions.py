"""Texts of questions: those of the package are whole, and wrong ones are refused in a sentence."""

import ast
import json
import tomllib
from collections import Counter
from pathlib import Path

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.course.questions import TEXTS, find

from .test_exercises_1_to_8 import PRELUDE

LESSONS = sorted(TEXTS.glob("*.toml"))
LONG = ("04_clients_that_differ", "12_false_alarms")   # their checks train or simulate for seconds
NOTEBOOKS = Path(__file__).parents[3] / "notebooks"


def defined_in(notebook):
    """The functions that a lesson's notebook has, and what it imports: solutions may call them."""
    space = {"np": np, "torch": torch, "fl": fl, "__name__": __name__}
    exec(PRELUDE, space)
    cells = json.loads(notebook.read_text(encoding="utf-8"))["cells"] if notebook.is_file() else []
    for cell in cells:
        if cell["cell_type"] == "code" and not "".join(cell["source"]).startswith(("%", "!")):
            for line in ast.parse("".join(cell["source"])).body:
                if isinstance(line, ast.Import | ast.ImportFrom | ast.FunctionDef):
                    exec(ast.unparse(line), space)
    return space


def test_no_name_is_given_twice():
    names = [name for lesson in LESSONS for name in tomllib.loads(lesson.read_text("utf-8"))]
    twice = [name for name, n in Counter(names).items() if n > 1]
    assert not twice, f"each question has a name of its own in all lessons: {twice}"


@pytest.mark.slow
@pytest.mark.parametrize("lesson, language", [
    *(pytest.param(lesson, "en", id=lesson.stem) for lesson in LESSONS if lesson.stem not in LONG),
    *(pytest.param(TEXTS / f"{stem}.toml", "en", id=stem, marks=pytest.mark.release) for stem in LONG),
    *(pytest.param(TEXTS / path.name, path.parent.name, id=f"{path.stem}-{path.parent.name}")
      for path in sorted(TEXTS.glob("*/*.toml")))])
def test_every_text_of_the_package_is_whole(lesson, language, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_ROUNDS", "1")   # shortens lessons, but must not shorten a check
    monkeypatch.setenv("FEDLAB_LANGUAGE", language)
    space = defined_in(NOTEBOOKS / f"{lesson.stem}.ipynb")
    for name in tomllib.loads(lesson.read_text("utf-8")):
        question = find(name)
        assert question.hints and question.explain and question.question, f"{name} lacks a hint or an explanation"
        if not question.check:
            assert question.mark(question.answer).right, f"{name}: {question.answer} is not accepted"
            assert question.choices or question.mark(question.solved()).right, f"{name}: not {question.solved()!r}"
        elif question.solution:
            exec(question.solution, space)
            mark = question.mark(space[question.wanted])
            assert mark.right, f"{name}: its solution is not accepted: {mark.said}"
    assert not [*tmp_path.iterdir()]


@pytest.mark.parametrize("text, words", [
    ("[a]\nquestion = 'x'\nanswer = 'y'", ["question 'a'", "needs a number"]),
    ("[a]\nquestion = 'x'\nchoices = ['y', 'z']\nanswer = 'w'", ["answer = w", "must be one of its choices"]),
    ("[a]\nquestion = 'x'\nchoices = ['y', 'z']\nanswer = []", ["must be one of its choices"]),
    ("[a]\nquestion = 'x'\ncheck = 'nobody'", ["check = 'nobody' is not a function in", "first.py"]),
    ("[a]\nquestion = 'x'\nanswer = 5\nhint = ['y']", ["hint is not a field", "did you mean 'hints'"]),
    ("[a]\nanswer = 5", ["question is missing"]),
    ("[a]\nquestion = 'x'\nanswer = 5\ntolerance = 5", ["tolerance is not allowed", "from 0 to 1"]),
    ("[a]\nquestion = 'x'\nchoices = ['y', 'z']\nanswer = 'y'\nformer_choices = ['w']", ["has 1 entries"]),
    ("[a]\nquestion = 'x'\nchoices = ['y', 'z']\nanswer = 'y'\nformer_choices = ['z', 'w']", ["'z'", "keep the order"]),
    ("[a", ["first.toml cannot be read"]),
    ("a = 5", ["a is outside any question"]),
])
def test_a_wrong_text(texts, refused, text, words):
    (texts / "first.toml").write_text(text)
    refused(lambda: find("a", texts), *words)


def test_which_question(texts, refused):
    refused(lambda: find("maen", texts), "there is no question 'maen'; did you mean 'mean'?")
    refused(lambda: find("mean", texts / "nowhere"), "nowhere' is not a folder")
    refused(lambda: find("xyz", texts), "give the name that the lesson gives it")
    (texts / "second.toml").write_text("[mean]\nquestion = 'x'\nanswer = 5")
    refused(lambda: find("mean", texts), "first.toml and in second.toml")


@pytest.mark.parametrize("answer, given, right", [
    (1.27, 1.3, True), (1.27, 1, False), (0.278, 0.28, True), (1048, "1,040", True), (1048, 1000, False), (0, 0, True),
    (0, 1, False), (-2, "−2", True), (-2, 2, False), (17992, "17,992", True), (1e-5, "10^-5", True),
    (1e-5, 2e-5, False)])
def test_how_near_is_right(texts, answer, given, right):
    (texts / "first.toml").write_text(f"[a]\nquestion = 'x'\nanswer = {answer}")
    assert find("a", texts).mark(given).right is right


def test_choices_that_are_numbers_or_yes_and_no(texts):
    (texts / "first.toml").write_text("[a]\nquestion = 'x'\nchoices = [5, 10]\nanswer = 10\n"
                                      "[b]\nquestion = 'x'\nchoices = ['yes', 'no']\nanswer = 'yes'\n"
                                      "[c]\nquestion = 'x'\nchoices = ['client B', 'client A']\nanswer = 'client A'\n"
                                      "[d]\nquestion = 'x'\nchoices = ['<', '>']\nanswer = '>'")
    assert find("a", texts).mark(10).right and find("a", texts).mark(5).right is False
    assert find("b", texts).mark(True).right and find("b", texts).mark(False).right is False
    assert find("c", texts).mark("A").right is None, "the letter of one, and a word of the other"
    assert find("d", texts).mark(">").right and find("d", texts).mark("<").right is False
