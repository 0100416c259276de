"""`fedlab lab`: a writable copy of the course, and a JupyterLab that answers on it."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
import urllib.request

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.folder import FIRST, course_folder, course_source, notebooks
from fedlab_widgets.course.teacher import lessons, questions_of, teacher_folder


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


@pytest.mark.slow
def test_every_shipped_notebook_is_trusted_and_no_other(tmp_path, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.course.folder._INSTALLED", source := course_source())
    folder = course_folder(tmp_path / "mine")
    assert (folder / FIRST).read_bytes() == (source / FIRST).read_bytes()
    assert trusted(folder) == (shipped := {path.name for path in notebooks(source)})
    write_notebook(folder / FIRST), write_notebook(folder / "other.ipynb")
    assert trusted(course_folder(folder)) == shipped - {FIRST}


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


def test_the_course_is_copied_and_what_is_there_stays(tmp_path):
    folder = course_folder(tmp_path / "mine")
    assert (folder / FIRST).is_file() and len(list(folder.glob("*.ipynb"))) >= 3
    (folder / FIRST).write_text("mine now")
    assert (course_folder(folder) / FIRST).read_text() == "mine now"


def test_links_of_the_copy_lead_to_its_files_and_it_has_no_teaching_notes(tmp_path):
    folder = course_folder(tmp_path / "mine")
    texts = {page: page.read_text(encoding="utf-8") for page in folder.rglob("*.md")}
    for notebook in notebooks(folder):
        cells = json.loads(notebook.read_text(encoding="utf-8"))["cells"]
        texts[notebook] = "".join(line for cell in cells if cell["cell_type"] == "markdown" for line in cell["source"])
    targets = {(file.parent / link).resolve() for file, text in texts.items()
               for link in re.findall(r"\]\(([\w./-]+\.(?:md|ipynb|png|gif))[#)]", text)}
    assert {folder / "docs/writing-a-method.md", folder / "docs/data-sources.md"} <= targets
    assert [target for target in targets if not target.is_file()] == []
    assert not (folder / "teachers").exists()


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


def test_a_folder_that_cannot_be_written_is_said(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(fl.BadInput, match="choose another folder"):
        course_folder(tmp_path / "file")


@pytest.mark.skipif(os.name == "nt", reason="ends the server with a signal to its process group")
def test_jupyterlab_answers_on_the_first_notebook_and_ends_with_the_command(tmp_path):
    (tmp_path / ".jupyter").mkdir()   # the default extension manager would contact the package index
    (tmp_path / ".jupyter/jupyter_lab_config.py").write_text("c.LabApp.extension_manager = 'readonly'")
    command = [sys.executable, "-m", "fedlab_widgets", "lab", str(tmp_path / "course"), "--no-browser"]
    process = subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True, start_new_session=True,
                               env=os.environ | {"HOME": str(tmp_path), "PYTHONUNBUFFERED": "1"})
    try:
        found, end = None, time.monotonic() + 90
        while found is None and time.monotonic() < end:
            found = re.search(rf"(http://127\.0\.0\.1:\d+)/lab/tree/{FIRST}\?(token=\w+)", process.stderr.readline())
        assert found
        address = f"{found[1]}/api/contents/{FIRST}?{found[2]}"
        for _ in range(50):
            with contextlib.suppress(OSError):
                assert urllib.request.urlopen(address, timeout=5).status == 200
                break
            time.sleep(0.2)
        else:
            pytest.fail("the page never answered")
        page = urllib.request.urlopen(f"{found[1]}/lab?{found[2]}", timeout=20).read().decode()
        assert re.search(r'"news":\s*{"disabled":\s*true}', page)
        process.terminate()
        process.communicate(timeout=60)   # its pipe too: nobody who holds it is left
        with pytest.raises(OSError):
            urllib.request.urlopen(address, timeout=5)
    finally:
        with contextlib.suppress(ProcessLookupError):   # the group ended with the server
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
