"""What a reader sees of a lesson that has not run. `python -m tests.regenerate lessons` renews it."""

import ast
import json
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.diagram import DIAGRAMS
from fedlab_widgets.course.questions import find
from fedlab_widgets.course.teacher import asked_in
from fedlab_widgets.course.typeset import plain

COURSE = Path(__file__).parents[3] / "notebooks"
LESSONS = sorted([*COURSE.glob("[0-9][0-9]_*.ipynb"), *COURSE.glob("de/*.ipynb")])
every_lesson = pytest.mark.parametrize("path", LESSONS, ids=lambda path: path.stem)
# The text after these questions has the same word or number with another meaning.
COINCIDENCES = {"more-clients", "epsilon-which"}


def cells(path):
    return [cell | {"source": "".join(cell["source"])}
            for cell in json.loads(path.read_text(encoding="utf-8"))["cells"]]


def stored(cell, kind):
    return ["".join(output["data"][kind]) for output in cell.get("outputs", ()) if kind in output.get("data", ())]


def is_folded(cell):
    return len(cell["outputs"]) == 1 and "".join(stored(cell, "text/html")).startswith("<details>")


def ends_in_a_result(cell):
    """Whether its last statement is an expression, other than a call that returns nothing."""
    last = ast.parse(cell["source"]).body[-1]
    return isinstance(last, ast.Expr) and not cell["source"].endswith(";")


def unfolded(text):
    return re.sub(r"<details>.*?</details>", "", text, flags=re.S)


@pytest.mark.slow
@every_lesson
def test_stored_questions_are_those_of_the_bank(path, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de" if path.parent.name == "de" else "en")
    for cell in cells(path):
        if asked := asked_in(cell["source"]):
            assert stored(cell, "text/markdown") == [question.markdown() for question in asked]
            assert len(cell["outputs"]) == len(asked)


def test_the_text_of_a_question_does_not_depend_on_its_answer(texts):
    question = find("stays", texts)
    other = question.model_copy(update={"answer": ("the labels",), "hints": (), "explain": ""})
    assert question.markdown() == other.markdown()
    assert re.findall(r"^> - (.+)$", question.markdown(), re.M) == [*question.choices]


def test_a_shuffled_question_is_stored_in_the_order_of_its_buttons(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shuffled = [question for path in LESSONS[-4:-1] for cell in cells(path) for question in asked_in(cell["source"])
                if question.shuffle]
    listed = [re.findall(r"^> - (.+)$", question.markdown(), re.M) for question in shuffled]
    assert any(choices != [*question.choices] for choices, question in zip(listed, shuffled, strict=True))
    for choices, question in zip(listed, shuffled, strict=True):
        buttons = fl.ask(question.name)._controls().children
        assert [button.description for button in buttons] == [*map(plain, choices)]


@pytest.mark.slow
@every_lesson
def test_every_result_is_stored_and_nothing_stray(path):
    code = [cell for cell in cells(path) if cell["cell_type"] == "code" and not asked_in(cell["source"])]
    pictures = ["fl.diagram(" in cell["source"] for cell in code
                if stored(cell, "image/png") or "<img" in "".join(stored(cell, "text/html"))]
    labs = [cell for cell in code if "fedlab-still" in "".join(stored(cell, "text/html"))]   # see test_stored_labs.py
    assert pictures.count(True) == 1 and (False in pictures or labs)
    assert all("fl.Lab(" in cell["source"] and len(cell["outputs"]) == 1 for cell in labs)
    for cell in (cell for cell in code if cell not in labs):
        assert cell["outputs"] or not ends_in_a_result(cell), cell["source"]
        assert is_folded(cell) == ("folded" in cell["metadata"].get("tags", ())), cell["source"]
        assert not [output for output in cell["outputs"] if output.get("name") == "stderr"]
        assert not re.search(r"<(svg|style|script)|/tmp/|runs/", "".join(stored(cell, "text/html")))


@pytest.mark.slow
@every_lesson
def test_the_experiment_that_settles_a_guess_is_folded(path):
    code = [cell for cell in cells(path) if cell["cell_type"] == "code"]
    for cell, following in zip(code, code[1:], strict=False):
        guess = any(question.question.startswith("Guess") for question in asked_in(cell["source"]))
        shows_result = following["outputs"] and not asked_in(following["source"])
        assert not (guess and shows_result) or is_folded(following), cell["source"]


@pytest.mark.slow
@every_lesson
def test_a_lesson_opens_with_one_control_and_one_picture(path):
    labs = {i: cell for i, cell in enumerate(cells(path)) if "outputs" in cell and "fl.Lab(" in cell["source"]}
    assert all("site" in cell["metadata"] for cell in labs.values()) and min(labs) <= 3
    if not path.stem.startswith("00"):
        opener = labs[min(labs)]
        keywords = {each.arg: each.value for each in ast.parse(opener["source"]).body[-1].value.keywords}
        assert [len(ast.literal_eval(keywords[name])) for name in ("show", "views")] == [1, 1]
        assert len(opener["metadata"]["site"]) == 1 and ast.literal_eval(keywords["live"])


@pytest.mark.slow
@every_lesson
def test_the_text_under_a_question_does_not_state_its_answer(path):
    given = []
    for i, cell in enumerate(all_cells := cells(path)):
        for question in asked_in(cell["source"]):
            below = next(one for one in all_cells[i:] if one["cell_type"] == "markdown")
            text = unfolded(below["source"]).split("## ")[0].lower()
            answers = question.right if question.choices else [f"{question.answer or 0:,}"]
            if not question.check and question.name not in COINCIDENCES:
                given += [(question.name, answer) for answer in answers
                          if re.search(rf"(?<![\w.,]){re.escape(answer.lower())}(?!\w|[.,]\d)", text)]
    assert given == []


def test_every_diagram_is_used_and_described():
    used = {name for path in LESSONS for cell in cells(path)
            for name in re.findall(r'fl\.diagram\("(.+?)"', cell["source"])}
    assert used == {file.stem for file in DIAGRAMS.rglob("*.svg")}
    assert all(ElementTree.parse(file).getroot().get("aria-label") for file in DIAGRAMS.rglob("*.svg"))


def test_a_diagram_is_translated_where_it_can_be(monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "en")
    english = {name: fl.diagram(name).data for name in ("round", "masks")}
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de")
    assert fl.diagram("round").data != english["round"] and fl.diagram("masks").data == english["masks"]


@pytest.mark.parametrize("name", ["", "rounds", "de/round", None, 9, ["round"]])
def test_an_unknown_diagram_is_refused(name):
    with pytest.raises(fl.BadInput, match="client-drift"):
        fl.diagram(name)


@pytest.mark.parametrize("attackers", [0, 10, 0.2, "2", None, True])
def test_the_playground_refuses_other_numbers_of_attackers(attackers):
    with pytest.raises(fl.BadInput, match="attackers"):
        fl.AttackPlayground(attackers)
