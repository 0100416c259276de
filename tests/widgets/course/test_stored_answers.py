"""Answers that were stored before the questions were reworded still load, and get the same marks.

Commit 10efd02 wrote the sheet: every choice of every question and a wrong and a right number, in English and German.
Commit 3240140 wrote a second one, with the right answer first.
"""

import shutil
from pathlib import Path

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.grading import is_right
from fedlab_widgets.course.questions import find, translations
from fedlab_widgets.runs.store.answer_sheet import AnswerSheet

STORED = Path(__file__).with_name("answers_10efd02.json")
SHEET = AnswerSheet.from_bytes(STORED.read_bytes())


@pytest.fixture
def folder(tmp_path, monkeypatch):
    shutil.copy(STORED, tmp_path / "answers.json")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("FEDLAB_LANGUAGE", raising=False)
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("release", ["10efd02", "3240140"])
def test_every_stored_answer_keeps_its_mark(release, folder):
    shutil.copy(STORED.with_name(f"answers_{release}.json"), folder / "answers.json")
    changed, sheet = [], AnswerSheet.from_bytes((folder / "answers.json").read_bytes())
    points = sum(one.right if find(name).check else one.tries[0].right
                 for name, one in sheet.questions.items() if not find(name).prediction)
    points += release == "10efd02"   # its first answer to one-row-of-few, 12432.5 for 12.5, reads as a wrong unit
    assert fl.student().points == fl.collect(folder).answers.points[0] == points > 0
    for name, answered in sheet.questions.items():
        versions = translations(name)
        for one in answered.tries if not versions[0].check else ():
            known = not versions[0].choices or versions[0].several or any(
                version.current(one.answer) in version.choices for version in versions)
            if not known or is_right(versions, one.answer) != one.right:
                changed.append((name, one.answer))
    assert len(sheet.questions) > 100 and not changed


def test_collect_corrects_no_mark(folder):
    found = fl.collect(folder)
    assert {found.answers[name][0] for name in SHEET.questions} == {"right"}
    assert "corrected" not in found.inputs.note[0]


def test_the_widget_shows_a_stored_choice_in_its_new_wording(folder):
    asked = fl.ask("worst-to-best")
    assert asked.done and ["fl-yes" in button._dom_classes for button in asked.choices] == [True, False, False]
    asked.answer("alone, together, pooled")   # as in a notebook that was filled in earlier
    assert asked.mark.right and asked.answered.tries == SHEET.questions["worst-to-best"].tries


def test_stored_code_still_passes():
    space = {"np": np}
    exec(SHEET.questions["weighted-mean"].tries[-1].answer, space)
    assert find("weighted-mean").mark(space["weighted_mean"]).right


def test_reworded_ticks(texts):
    (texts / "first.toml").write_text("[a]\nquestion = 'x'\nchoices = ['A', 'B', 'C']\nanswer = ['A', 'C']\n"
                                      "former_choices = ['one, first', 'two', 'three']")
    question = find("a", texts)
    assert [is_right([question], stored) for stored in ("one, first, three", "A, C", "three", "one, first, two", "")
            ] == [True, True, False, False, False]
    assert question.mark(["one, first", "three"]) == (True, "", "A, C")
