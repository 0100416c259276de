"""Grading marks the submitted answer again, whatever marks `answers.json` contains."""

import json
import random
import sys
import tomllib

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.language import speaking
from fedlab_widgets.course.hand_ins.collect import collect
from fedlab_widgets.course.questions import TEXTS, find

pytestmark = pytest.mark.slow
QUESTIONS = [name for lesson in sorted(TEXTS.glob("*.toml")) for name in tomllib.loads(lesson.read_text("utf-8"))]


def point(*cell, texts=None):
    try:
        fl.ask(*cell, texts=texts).close()
    except AssertionError:
        return False
    return True


def stored(question, right):
    """A right or wrong answer, as the widget stores it."""
    if not question.choices:
        return question.mark(question.answer if right else 3 * question.answer or 3).answer
    wrong = [choice for choice in question.choices if choice not in question.right] or question.right
    return question.mark(list(question.right) if right else wrong[:1]).answer


@pytest.mark.parametrize("seed", range(2))
def test_only_the_first_answer_decides(tmp_path, monkeypatch, seed):
    rng, sheet, deserved = random.Random(seed), {}, {}
    for name in rng.sample(QUESTIONS, 30):
        with speaking(rng.choice(["en", "de"])):
            question = find(name)
        if question.kind in ("number", "choice"):
            tries, shown = [rng.random() < 0.6 for _ in range(rng.randint(1, 3))], rng.random() < 0.2
            sheet[name] = {"shown": shown, "tries": [{"time": "2026-01-01T10:00:00", "answer": stored(question, right),
                                                      "right": rng.random() < 0.5} for right in tries]}
            deserved[name] = tries[0] and not shown
    (tmp_path / "answers.json").write_text(json.dumps({"questions": sheet}))
    found = collect(tmp_path)
    assert {name: found.points[name][0] for name in sheet} == deserved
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
    assert not point("weighted-mean", "show me")


@pytest.mark.parametrize("name, answers, points", [
    ("sent", ["b"], 1), ("sent", ["a", "b"], 0), ("sent", ["b", "b", "a"], 1), ("sent", ["z", "hint", "b"], 1),
    ("stays", ["a, b"], 1), ("stays", ["a, b, c", "a, b"], 0), ("stays", ["a", "a, b"], 0),
    ("mean", [4, 5], 0), ("mean", ["4 or 5", 5], 1), ("mean", ["show me", 5], 0), ("mean", [5, "show me"], 1),
    ("share", ["0.28 %"], 0), ("share", ["0.28 %", 28], 1), ("share", ["0.28 %", 3, 28], 0),
    ("code", [abs, lambda x: x + 1, lambda x: 2 * x], 1), ("code", ["show me", lambda x: 2 * x], 0)])
def test_student_teacher_and_nbgrader_count_the_same_points(ask, texts, monkeypatch, name, answers, points):
    opened_earlier = ask(name)
    for answer in answers[:-1]:
        ask(name, answer)   # a new widget, as after running the cell again or restarting the kernel
    opened_earlier.answer(answers[-1])
    assert fl.student().points == collect(".", texts=texts).points[name][0] == collect(".").answers.points[0] == points
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert point(name, answers[-1], texts=texts) == points
    assert name == "code" or point(name, texts=texts) == points


def test_an_earned_point_stays(ask, texts):
    ask("code", lambda x: 2 * x)
    ask("code", lambda x: helper_of_a_cell_that_has_not_run(x))   # noqa: F821
    assert "return 2 * x" in repr(ask("code", "show me"))
    assert fl.student().points == collect(".", texts=texts).points.code[0] == 1


@pytest.mark.parametrize("name, answers, points", [
    ("what-travels", ["1.29 kB"], 0), ("what-travels", ["1.29 kB", 1288], 1), ("what-travels", [1300, 1288], 0),
    ("gap-over-both", [10, -5, 0], 0), ("gap-over-both", [0], 1)])
def test_only_a_slip_is_free(texts, name, answers, points):
    for answer in answers:
        fl.ask(name, answer)
    assert fl.student().points == collect(".").points[name][0] == points


@pytest.mark.parametrize("answer", ["yes", "no"])
def test_a_prediction_is_unmarked(ask, texts, monkeypatch, answer):
    ask("guess", answer)
    assert collect(".", texts=texts).points.values.tolist() == [["student", 0]]
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert point("guess", texts=texts), "an assignment that was exported earlier treats all guesses alike"


def test_each_rule_is_shown_before_the_answer(ask):
    asked = [ask(name) for name in ("sent", "code", "guess")]
    assert len({one.rule.value for one in asked}) == 3 and all(one.rule in one.children for one in asked)


@pytest.mark.parametrize("other", ["answers (1).json", "de/answers.json"])
@pytest.mark.parametrize("hour, points", [(10, 0), (12, 1)])
def test_the_earliest_attempt_in_a_students_sheets_counts(texts, tmp_path, other, hour, points):
    (tmp_path / "class/ada/de").mkdir(parents=True)
    for file, when, answer in (("answers.json", 11, "its model"), (other, hour, "seine Zeilen")):
        tries = [{"time": f"2026-01-01T{when}:00:00", "answer": answer, "right": True}]
        (tmp_path / "class/ada" / file).write_text(json.dumps({"name": "Ada", "questions": {"sent": {"tries": tries}}}))
    assert collect(tmp_path / "class", texts=texts).points.values.tolist() == [["Ada", points, points]]


@pytest.mark.release
def test_what_guessing_earns_in_the_course(texts):
    """With -s, this prints the points of each strategy. Retries earn nothing, so a strategy is its first answer."""
    questions = [find(name) for name in QUESTIONS]
    assert all(one.prediction for one in questions if one.question.startswith("Guess"))
    marked = [one for one in questions if not one.prediction]
    single = [one for one in marked if one.choices and not one.several]
    several, numbers = [one for one in marked if one.several], [one for one in marked if one.kind == "number"]
    places = []
    for one in single:
        asked = fl.ask(one.name)
        places.append(asked.children[2].children.index(asked.choices[one.choices.index(one.answer)]))
    choice = {"random": sum(1 / len(one.choices) for one in single),
              "longest": sum(max(one.choices, key=len) == one.answer for one in single),
              **{f"button {i + 1}": places.count(i) for i in range(3)},
              **{f"typed {letter}": sum(bool(one.mark(letter).right) for one in single) for letter in "abc"}}
    ticks = sum(1 / (2 ** len(one.choices) - 1) for one in several)
    number = max(sum(bool(one.mark(guess).right) for one in numbers) for guess in range(101))
    print(f"\n{len(marked)} points. Of {len(single)} single choices: {choice}; of {len(several)} multiple choices, "
          f"at random: {ticks:.1f}; of {len(numbers)} numbers, with the best constant: {number}")
    assert max(choice.values()) + ticks + number < 0.2 * len(marked)
