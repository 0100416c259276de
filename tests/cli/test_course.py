"""`fedlab lab`: a writable copy of the course. tests/test_wheel.py starts its JupyterLab."""

import contextlib
import json
import os
import re
import subprocess

import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.course.folder import FIRST, course_folder, course_source, notebooks
from fedlab_widgets.course.teacher import lessons, teacher_folder
from tests.cli.lesson_questions import questions_of


@pytest.fixture(autouse=True)
def signatures(tmp_path, monkeypatch):
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path / "jupyter-data"))


def trusted(folder):
    """The names of the notebooks whose outputs Jupyter's server would show."""
    from jupyter_server.services.contents.filemanager import FileContentsManager

    server = FileContentsManager(root_dir=str(folder))
    with contextlib.closing(server.notary.store):
        return {path.name for path in notebooks(folder)
                if all(cell.metadata.trusted for cell in server.get(str(path.relative_to(folder)))["content"].cells
                       if cell.cell_type == "code")}


def write_notebook(path):
    import nbformat

    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell("1")]), path)   # with a random cell ID


@pytest.fixture(scope="module")
def whole_copy(tmp_path_factory):
    """A copy of the whole course, with Jupyter's signatures in the folder `jupyter-data` beside it."""
    place = tmp_path_factory.mktemp("course")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("JUPYTER_DATA_DIR", str(place / "jupyter-data"))
        patch.setattr("fedlab_widgets.course.folder._INSTALLED", course_source())
        return course_folder(place / "mine")


@pytest.fixture
def small_course(tmp_path, monkeypatch):
    """An installation with two notebooks."""
    (source := tmp_path / "installed").mkdir()
    monkeypatch.setattr("fedlab_widgets.course.folder._INSTALLED", source)
    write_notebook(source / FIRST), write_notebook(source / "second.ipynb")


@pytest.mark.slow
def test_every_shipped_notebook_is_copied_and_trusted(whole_copy, monkeypatch):
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(whole_copy.with_name("jupyter-data")))
    assert (whole_copy / FIRST).read_bytes() == (course_source() / FIRST).read_bytes()
    assert trusted(whole_copy) == {path.name for path in notebooks(course_source())}


@pytest.mark.slow
def test_a_users_notebooks_stay_and_are_not_trusted(small_course, tmp_path):
    folder = course_folder(tmp_path / "mine")
    write_notebook(folder / FIRST), write_notebook(folder / "other.ipynb")
    edited = (folder / FIRST).read_bytes()
    assert trusted(course_folder(folder)) == {"second.ipynb"}
    assert (folder / FIRST).read_bytes() == edited


@pytest.mark.slow
def test_in_a_checkout_only_committed_notebooks_are_trusted(tmp_path, monkeypatch):
    (source := tmp_path / "notebooks").mkdir()
    monkeypatch.setattr("fedlab_widgets.course.folder._INSTALLED", tmp_path / "absent")
    monkeypatch.setattr("fedlab_widgets.course.folder._CHECKOUT", source)
    write_notebook(source / FIRST), write_notebook(source / "edited.ipynb")
    assert trusted(course_folder()) == set()
    for command in ("init -q", "add notebooks", "-c user.name=a -c user.email=a@example.org commit -qm start"):
        subprocess.run(["git", *command.split()], cwd=tmp_path, check=True)
    write_notebook(source / "edited.ipynb"), write_notebook(source / "other.ipynb")
    assert trusted(course_folder()) == {FIRST}


def test_copies_that_jupyterlab_keeps_are_no_lessons(tmp_path):
    for name in ("one.ipynb", "seminar/two.ipynb", ".ipynb_checkpoints/one-checkpoint.ipynb"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    assert [path.name for path in notebooks(tmp_path)] == ["one.ipynb", "two.ipynb"]


@pytest.mark.slow
def test_links_of_the_copy_lead_to_its_files_and_it_has_no_teaching_notes(whole_copy):
    folder = whole_copy
    texts = {page: page.read_text(encoding="utf-8") for page in folder.rglob("*.md")}
    for notebook in notebooks(folder):
        cells = json.loads(notebook.read_text(encoding="utf-8"))["cells"]
        texts[notebook] = "".join(line for cell in cells if cell["cell_type"] == "markdown" for line in cell["source"])
    targets = {(file.parent / link).resolve() for file, text in texts.items()
               for link in re.findall(r"\]\(([\w./-]+\.(?:md|ipynb|png|gif))[#)]", text)}
    assert {folder / "docs/writing-a-method.md", folder / "docs/data-sources.md"} <= targets
    assert [target for target in targets if not target.is_file()] == []
    assert not (folder / "teachers").exists()


@pytest.mark.slow
def test_a_teacher_gets_solved_lessons_notes_and_answers(tmp_path, refused):
    folder = teacher_folder(tmp_path / "teacher")
    solved = json.loads((folder / "solved/01_one_model.ipynb").read_text(encoding="utf-8"))
    code = "".join(line for cell in solved["cells"] if cell["cell_type"] == "code" for line in cell["source"])
    assert 'fl.ask("average-by-hand", 3)' in code and "return sum(sent) / len(sent)" in code
    notes = [json.loads(lesson.read_text(encoding="utf-8")) for lesson in lessons(course_source())]
    asked = [name for note in notes for name in questions_of(note)]
    sheet = (folder / "questions.md").read_text(encoding="utf-8")
    assert len(asked) == len({*asked}) and all(f"**{name}.**" in sheet for name in asked)
    assert {path.stem for path in (folder / "notes").iterdir()} == {path.stem for path in lessons(course_source())}
    cells = json.loads((folder / "source/01_one_model/01_one_model.ipynb").read_text(encoding="utf-8"))["cells"]
    marks = {"".join(cell["source"]): found["grade_id"] for cell in cells if (found := cell["metadata"].get("nbgrader"))
             if found["solution"] != found["grade"] == found["locked"] == (found.get("points") == 1)}
    assert marks['fl.ask("one-round", one_round)'] == "one-round"
    assert {name for code, name in marks.items() if code.startswith("def one_round")} == {"one-round-code"}
    assert "**client.** A client is one data holder" in (folder / "terms.md").read_text(encoding="utf-8")
    refused(lambda: teacher_folder(folder), "choose another folder")


@pytest.mark.parametrize("name", ["questions.md", "terms.md", "slides/01.html"])
def test_a_teachers_own_files_stay(tmp_path, refused, name):
    (mine := tmp_path / "teacher" / name).parent.mkdir(parents=True)
    mine.write_text("mine")
    refused(lambda: teacher_folder(tmp_path / "teacher"), name.partition("/")[0])
    assert mine.read_text() == "mine" and len([*(tmp_path / "teacher").iterdir()]) == 1


def test_a_folder_that_cannot_be_written_is_said(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(fl.BadInput, match="choose another folder"):
        course_folder(tmp_path / "file")


@pytest.mark.skipif(os.name == "nt", reason="Windows starts JupyterLab as a child process")
def test_the_command_becomes_jupyterlab_on_the_given_folder(small_course, tmp_path, monkeypatch):
    commands = []

    def replace_process(program, command):
        commands.append(command)
        raise SystemExit

    monkeypatch.setattr(os, "execv", replace_process)
    monkeypatch.setenv("JUPYTER_CONFIG_PATH", "")   # the command changes it
    with pytest.raises(SystemExit):
        _status(["lab", str(tmp_path / "mine"), "--no-browser"])
    assert {"jupyterlab", f"--ServerApp.root_dir={tmp_path / 'mine'}", f"--LabApp.default_url=/lab/tree/{FIRST}",
            "--no-browser"} <= {*commands[0]}
    assert (tmp_path / "mine" / FIRST).is_file()
