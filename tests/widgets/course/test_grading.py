"""Grading marks the submitted answer again, whatever marks `answers.json` contains."""

import json
import random
import sys

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.language import speaking
from fedlab_widgets.course.grading import collect
from fedlab_widgets.course.questions import TEXTS, find, names

QUESTIONS = [name for lesson in sorted(TEXTS.glob("*.toml")) for name in names(lesson)]


def point(*cell):
    try:
        fl.ask(*cell).close()
    except AssertionError:
        return False
    return True


def stored(question, right):
    """A right or wrong answer, as the widget stores it."""
    if not question.choices:
        return question.mark(question.answer if right else 7 * abs(question.answer) + 12345).answer
    wrong = [choice for choice in question.choices if choice not in question.right] or question.right
    return question.mark(list(question.right) if right else wrong[:1]).answer


@pytest.mark.cases(1)
@pytest.mark.parametrize("seed", range(3))
def test_only_the_last_answer_decides(tmp_path, monkeypatch, seed):
    rng, sheet, deserved = random.Random(seed), {}, {}
    for name in rng.sample(QUESTIONS, 30):
        with speaking(rng.choice(["en", "de"])):
            question = find(name)
        if not question.check:
            tries, shown = [rng.random() < 0.6 for _ in range(rng.randint(1, 3))], rng.random() < 0.2
            sheet[name] = {"shown": shown, "tries": [{"time": "2026-01-01T10:00:00", "answer": stored(question, right),
                                                      "right": rng.random() < 0.5} for right in tries]}
            deserved[name] = tries[-1] and not shown
    (tmp_path / "answers.json").write_text(json.dumps({"questions": sheet}))
    found = collect(tmp_path)
    assert {name: found.answers[name][0] == "right" for name in sheet} == deserved
    assert "stored mark corrected" in found.inputs.note[0]
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert {name: point(name) for name in sheet} == deserved


def test_code_earns_its_point_only_if_it_passes_now(tmp_path, monkeypatch, capsys):
    def weighted_mean(rows, models):
        print("a warning", file=sys.stderr)
        return np.average(models, axis=0, weights=rows)

    monkeypatch.chdir(tmp_path)
    fl.ask("weighted-mean", weighted_mean)
    assert "not checked: weighted-mean" in collect(tmp_path).inputs.note[0]
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    for wrong in ((), (...,), (lambda rows, models: None,), ("hint",), (5,), (lambda rows, models: models[0],)):
        assert not point("weighted-mean", *wrong)
    capsys.readouterr()
    assert point("weighted-mean", weighted_mean) and capsys.readouterr().err == ""
    assert not point("weighted-mean", "show me") and not point("weighted-mean", weighted_mean)
