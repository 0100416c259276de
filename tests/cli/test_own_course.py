"""A teacher's own lessons and questions are exported, and what is exported runs and grades."""

import contextlib
import csv
import re
import shutil
import tomllib

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook
from typer.testing import CliRunner

import fedlab_widgets as fl
from fedlab_widgets.cli import app
from fedlab_widgets.course.teacher import teacher_folder, write_slides

TEXTS = """
[share]
question = "What is 173 / 4?"
answer = 43.25
[guess]
question = "How many?"
prediction = true
answer = 7
[twice]
question = "Write `double`."
check = "double"
solution = "def double(x): return 2 * x"
"""
MORE = """
[one]
question = "Which?"
choices = ["yes", "no"]
answer = "no"
explain = "SECRET"
[some]
question = "Which ones?"
choices = ["x", "y", "z"]
answer = ["x", "z"]
[why]
question = "Why?"
"""
MIXED = ("def double(x):\n    ...\nfl.ask('twice', double, texts='texts')\nfl.ask('share', texts='texts')\n"
         "fl.ask('guess', texts='texts')\nfl.ask('ring-news')\nfl.ask('ring-news')")


@pytest.fixture
def course(tmp_path):
    """course(*cells) writes a lesson, and returns its course folder."""
    root = tmp_path / "course"
    for folder in ("texts", "checks", "week"):
        (root / folder).mkdir(parents=True)
    (root / "texts/own.toml").write_text(TEXTS, encoding="utf-8-sig")
    (root / "checks/own.py").write_text("def double(f):\n    return None if f(3) == 6 else 'not 6'")
    (root / "data.txt").write_text("own data")

    def write(*cells, name="own.ipynb"):
        nbformat.write(new_notebook(cells=[*map(new_code_cell, ("import fedlab_widgets as fl", *cells))]), root / name)
        return root
    return write


def run(folder):
    """Run the lesson in a folder, and return the points of each graded cell."""
    note, space, points = nbformat.read(folder / "own.ipynb", 4), {}, {}
    nbformat.validate(note)
    for cell in note.cells:
        mark = cell.metadata.get("nbgrader", {})
        with contextlib.chdir(folder), contextlib.suppress(AssertionError):
            exec(cell.source.replace("%matplotlib inline", ""), space)
            if mark.get("grade"):
                points[mark["grade_id"]] = points.get(mark["grade_id"], 0) + mark["points"]
    return points


@pytest.mark.slow
@pytest.mark.parametrize("cells", [
    ["fl.ask(\n  texts='../texts',  # ours\n  question='share',\n)"],
    ["# fl.ask('none')\nα = 'fl.ask(\"none\")'; fl.ask('share', ..., texts='../texts')"],
    ["from pathlib import Path\nOWN = Path('../texts')", "fl.ask('share', texts=OWN)"],
    ["from fedlab_widgets import ask as q", "%matplotlib inline\nq('share', 43.25, texts='../texts')"],
    ["import fedlab_widgets", "str(fedlab_widgets.ask('share', texts='../texts'))"]])
def test_every_spelling_is_solved_and_graded(course, tmp_path, monkeypatch, cells):
    out = teacher_folder(tmp_path / "out", course(*cells, name="week/own.ipynb"))
    shutil.rmtree(tmp_path / "course")
    assert "43.25" in (out / "questions.md").read_text(encoding="utf-8")
    run(out / "solved")
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert run(out / "source/own") == {}
    shutil.copy(out / "solved/answers.json", out / "source/own")
    assert run(out / "source/own") == {"share": 1}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:No run and no answers")
def test_from_the_command_line(course, tmp_path, monkeypatch):
    root, out = course(MIXED, "open('data.txt').close()"), tmp_path / "out"
    assert CliRunner().invoke(app, ["course", str(root), "--teacher", str(out), "--no-slides"]).exit_code == 0
    run(out / "solved")
    printed = CliRunner().invoke(app, ["grade", str(out / "solved"), "--texts", str(root / "texts")]).stdout
    assert [*csv.DictReader(printed.splitlines())] == [
        {"who": "solved", "points": "3", "twice": "1", "share": "1", "ring-news": "1"}]
    shutil.copy(out / "solved/answers.json", out / "source/own")
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert run(out / "source/own") == {"twice": 1, "share": 1, "ring-news": 1}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:No run and no answers")
@pytest.mark.parametrize("language", ["en", "de"])
def test_an_assignment_is_marked_without_giving_students_a_key(course, tmp_path, monkeypatch, language):
    root = course(MIXED, *(f"fl.ask('{name}', texts='texts')" for name in ("one", "some", "why")))
    (root / "texts/own.toml").write_text(TEXTS + MORE)
    (root / "texts/de").mkdir()
    (root / "texts/de/own.toml").write_text("[one]\nchoices = ['ja', 'nein']\nanswer = 'nein'\nexplain = 'SECRET'")
    student = teacher_folder(tmp_path / "out", root) / "source/own"
    for file in filter(lambda path: path.is_file(), student.rglob("*")):
        released = re.sub(r"BEGIN (SOLUTION|HIDDEN TESTS).*?END \1", "", file.read_text("utf-8"), flags=re.S)
        assert not re.search(r"43\.25|2 \* x|SECRET|^answer", released, re.M), file

    monkeypatch.setenv("FEDLAB_LANGUAGE", language)
    with contextlib.chdir(student):
        for name, answer in [("share", 40), ("share", "43,25"), ("share", "many"), ("one", "b"), ("some", "a"),
                             ("guess", 7), ("why", "Because.")]:
            fl.ask(name, answer, texts="questions/own/texts")
    found = fl.collect(student, texts=root / "texts")
    assert found.points.drop(columns="who").to_dict("records") == [{"points": 2, "share": 1, "one": 1, "some": 0}]
    assert found.answers.why[0] == "Because."
    with pytest.warns(UserWarning, match="one, share and some"):
        assert fl.collect(student).points.points.isna().all()
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    assert run(student) == {"twice": 1, "share": 1, "one": 1}


@pytest.mark.parametrize("cell", ["for name in names:\n    fl.ask(name)", "%time fl.ask('ring-news')",
                                  "t = 'a'\nt = 'b'\nfl.ask('share', texts=t)", "def f():\n    fl.ask('ring-news')"])
def test_a_call_that_cannot_be_read_is_reported(course, tmp_path, cell):
    with pytest.warns(UserWarning, match=r"own: .*fl\.ask"):
        teacher_folder(tmp_path / "out", course(cell))


def test_a_faulty_course_is_refused_before_anything_is_written(course, tmp_path):
    def refused(root, words):
        with pytest.raises(fl.BadInput, match=words):
            teacher_folder(tmp_path / "out", root)
        assert not (tmp_path / "out").exists()

    refused(tmp_path / "absent", "absent")
    refused(root := course("fl.ask('shaer', texts='texts')"), "own.ipynb.*shaer")
    (root / "own.ipynb").write_text("[]")
    refused(root, "own.ipynb")
    refused(course(name="week/own.ipynb"), "week")


@pytest.mark.release
@pytest.mark.filterwarnings("error:a cell of")
def test_slides_of_an_own_lesson(course, tmp_path):
    write_slides(tmp_path, course=course(MIXED, "print(open('data.txt').read())"))
    written = (tmp_path / "slides/own.html").read_text(encoding="utf-8")
    assert "43.25" in written and "own data" in written


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:No run and no answers")
@pytest.mark.parametrize("language, choices", [("en", ["w", "x", "y", "z"]), ("de", ["p", "q", "r", "s"])])
def test_a_shuffled_question_has_one_order_everywhere(course, tmp_path, monkeypatch, language, choices):
    root = course("fl.ask('pick', texts='texts')")
    english = "[pick]\nquestion = 'Which?'\nchoices = ['w', 'x', 'y', 'z']\nanswer = 'w'\nshuffle = true"
    (root / "texts/own.toml").write_text(english)
    (root / "texts/de").mkdir()
    (root / "texts/de/own.toml").write_text("[pick]\nchoices = ['p', 'q', 'r', 's']")
    student = teacher_folder(tmp_path / "out", root) / "source/own"
    monkeypatch.setenv("FEDLAB_LANGUAGE", language)
    monkeypatch.chdir(student)

    shown = [button.description for button in fl.ask("pick", texts=root / "texts")._controls().children]
    released = student / "questions/own/texts" / ("de" if language == "de" else "") / "own.toml"
    assert shown == tomllib.loads(released.read_text("utf-8"))["pick"]["choices"] != choices
    for texts in (root / "texts", "questions/own/texts"):
        assert re.findall(r"\w\) (\w)", repr(fl.ask("pick", texts=texts))) == shown
    fl.ask("pick", "abcd"[shown.index(choices[0])], texts="questions/own/texts")
    assert fl.collect(student, texts=root / "texts").points.points.tolist() == [1]


def test_an_assignment_has_no_saved_state_of_the_teachers_widgets(course, tmp_path):
    root = course("fl.ask('share', texts='texts')")
    note = nbformat.read(root / "own.ipynb", 4)
    note.metadata["widgets"] = {"state": "SECRET"}
    nbformat.write(note, root / "own.ipynb")
    assert "SECRET" not in (teacher_folder(tmp_path / "out", root) / "source/own/own.ipynb").read_text("utf-8")


@pytest.mark.slow
@pytest.mark.parametrize("cells, is_solved", [
    (["def double(x):\n    ...", "def double(x):\n    def hook():\n        ...\n    return x + x"], True),
    (["def double(x):\n    ### BEGIN SOLUTION\n    return x + x\n    ### END SOLUTION"], False),
    (["def double(x):\n    return x + 2"], False)], ids=["solved", "marked for nbgrader", "bug"])
def test_starter_code_may_have_a_bug_but_must_not_be_a_solution(course, tmp_path, cells, is_solved):
    source = course(*cells, "fl.ask('twice', double, texts='texts')")
    with pytest.raises(fl.BadInput, match="double") if is_solved else contextlib.nullcontext():
        teacher_folder(tmp_path / "teacher", source)
    assert (tmp_path / "teacher").exists() != is_solved
