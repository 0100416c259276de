"""Every notebook of the course runs from top to bottom (with a small budget), and is committed without widget state;
earlier lessons, whose copies lie in users' folders (`older`), still find what they import, and run."""

import ast
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.course.slides import deck
from fedlab_widgets.course.teacher import asked_in, lessons, teacher_folder
from fedlab_widgets.runs.store.answer_sheet import AnswerFile

COURSE = Path(__file__).parents[2] / "notebooks"
NOTEBOOKS = notebooks(COURSE)
LESSONS = [*lessons(COURSE), *notebooks(COURSE / "de")]
ENDINGS = {"": ("Formal statement", "Exercise: implement ", "Key terms", "References"),
           "de": ("Formale Beschreibung", "Übung: Implementiere ", "Fachbegriffe", "Literatur"),
           "seminar": ("Formal statement", "References")}
OLDER = sorted(Path(__file__).with_name("older").glob("*.ipynb"))
# They need a model or Flower, and run only in `python -m tests.regenerate`.
DOWNLOADS = {"11_requests", "11_search_by_language_model",
             "12_lora_in_less_memory",
             "fine_tune_a_language_model", "from_the_lab_to_three_sites"}
STATIC = {"text/plain", "text/html", "text/markdown", "text/latex", "image/png", "image/jpeg", "image/svg+xml"}


@pytest.fixture(scope="module")
def failures(request, tmp_path_factory, warm_kernel):
    """What went wrong in each notebook that is asked for: name -> texts. One process runs all that are cut in one way,
    a kernel each."""
    folder = tmp_path_factory.mktemp("course")
    asked = sorted({item.callspec.params["path"] for item in request.session.items
                    if item.name.startswith("test_runs[")})
    copies = [folder / path.name for path in asked]
    for path, copy in zip(asked, copies, strict=True):
        copy.write_bytes(path.read_bytes())
    _kernel(folder, warm_kernel)
    cut_themselves = [copy for copy in copies if re.search(rb"FEDLAB_(FAST|SHORT)", copy.read_bytes())]
    ran = _cells(folder, cut_themselves, FEDLAB_FAST="1", FEDLAB_SHORT="1") | _cells(
        folder, [copy for copy in copies if copy not in cut_themselves], FEDLAB_ROUNDS="2")
    tried = [name for name, one in AnswerFile(folder).read().questions.items() if one.tries]
    return {name: _wrong(cells) for name, cells in ran.items()} | {"tried": tried}


def _kernel(folder, warm_kernel):
    (folder / "kernels/warm").mkdir(parents=True)
    (folder / "kernels/warm/kernel.json").write_text(json.dumps(
        {"argv": warm_kernel, "language": "python", "display_name": "Python 3"}))


def _wrong(cells):
    """What went wrong in the cells of a notebook, in texts."""
    return [f"{found.get('message')} {found.text}" for cell in cells
            for found in (*cell.iter("failure"), *cell.iter("error"))]


def _cells(folder, copies, **environment):
    """The cells of each notebook as they ran: name -> test cases."""
    if not copies:
        return {}
    for copy in copies:   # nbval refuses what a lesson stores: outputs of cells that have not run
        note = json.loads(copy.read_text(encoding="utf-8"))
        note["cells"] = [cell | {"outputs": []} if "outputs" in cell else cell for cell in note["cells"]]
        copy.write_text(json.dumps(note), encoding="utf-8")
    shutil.copy(Path(__file__).with_name("nbval_ipc.py"), folder)
    command = [sys.executable, "-m", "pytest", "-q", "--nbval-lax", "--nbval-kernel-name", "warm", "-p", "nbval_ipc",
               "--nbval-kernel-startup-timeout", "600",   # the first kernel waits for the imports that all share
               "-p", "no:cacheprovider", "--rootdir", str(folder), "-c", os.devnull,
               "--junitxml", str(folder / "found.xml"), *map(str, copies)]
    own = {**environment, "JUPYTER_DATA_DIR": str(folder)}
    done = subprocess.run(command, cwd=folder, env=os.environ | own, capture_output=True, text=True)
    cells = list(ElementTree.parse(folder / "found.xml").iter("testcase"))
    ran = {copy.stem: [c for c in cells if c.get("classname", "").split(".")[-1] == copy.stem
                       or copy.name in c.get("classname", "")] for copy in copies}
    assert all(ran.values()), f"no cell of some notebook ran: {done.stdout[-3000:]}{done.stderr[-1000:]}"
    return ran


@pytest.mark.parametrize("path", [*(path for path in NOTEBOOKS if path.stem not in DOWNLOADS),
                                  *(pytest.param(path, marks=pytest.mark.slow) for path in OLDER)],
                         ids=lambda p: p.stem)
def test_runs(path, failures):
    assert not failures[path.stem], "\n".join(failures[path.stem])[-4000:]


def test_what_a_lesson_gives_is_no_try(failures):
    assert failures["tried"] == []


@pytest.mark.slow
@pytest.mark.parametrize("right", [True, False])
def test_lessons_in_full_with_every_question_answered(tmp_path, warm_kernel, right):
    """A teacher's solved copies, without a limit on rounds; and with a wrong answer before each right one."""
    copies = sorted((teacher_folder(tmp_path / "teacher") / "solved").glob("*.ipynb"))
    if not right:
        for copy in copies:
            text = copy.read_text(encoding="utf-8")
            wrong = re.sub(r'fl\.ask\(\\"([\w-]+)\\", ', r'fl.ask(\\"\1\\", -123456789); \g<0>', text)
            copy.write_text(wrong, encoding="utf-8")
    _kernel(tmp_path, warm_kernel)
    ran = _cells(tmp_path, copies)
    assert {name: wrong for name, cells in ran.items() if (wrong := _wrong(cells))} == {}
    answered = AnswerFile(copies[0].parent).read().questions
    assert len(answered) > 6 * len(copies) and all(its.tries[-1].right for its in answered.values())


@pytest.mark.parametrize("path", OLDER, ids=lambda p: p.stem)
def test_older_lessons_find_what_they_import(path):
    cells = [cell for cell in json.loads(path.read_text(encoding="utf-8"))["cells"] if cell["cell_type"] == "code"]
    lines = [line for cell in cells for node in ast.parse("".join(cell["source"])).body
             if isinstance(node, (ast.Import, ast.ImportFrom)) for line in [ast.unparse(node)]]
    assert any("fedlab_widgets" in line for line in lines)
    exec("\n".join(lines), {})


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda p: p.stem)
def test_is_committed_clean(path):
    import nbformat

    note = nbformat.read(path, as_version=4)
    nbformat.validate(note)
    assert path.stat().st_size < 300_000 and "widgets" not in note.metadata
    outputs = [output for cell in note.cells for output in cell.get("outputs", ())]
    if path.parent.name == "seminar" or path.stem == "colab":   # the others can be read without running them
        assert not outputs
    assert not [output for output in outputs if output.output_type == "error"]
    assert {kind for output in outputs for kind in output.get("data", ())} <= STATIC


def _sections(path):
    """The text of a notebook's second-level sections by heading, each with the code cells that follow it."""
    cells = json.loads(path.read_text(encoding="utf-8"))["cells"]
    pieces = re.split(r"^## (.+)$", "\n\n".join("".join(cell["source"]) for cell in cells), flags=re.M)
    return dict(zip(pieces[1::2], pieces[2::2], strict=True))


@pytest.mark.parametrize("path", LESSONS, ids=lambda p: p.stem)
def test_a_lesson_ends_with_maths_an_exercise_terms_and_references(path):
    wanted = ENDINGS.get(path.parent.name, ENDINGS[""])
    headings, texts = zip(*[*_sections(path).items()][-len(wanted):], strict=True)
    assert all(map(str.startswith, headings, wanted)), headings
    assert re.search(r"^\$\$.+?\$\$$", texts[0], re.M | re.S)
    references = re.findall(r"^- (.+)$", texts[-1], re.M)
    assert 2 <= len(references) <= 3 or path.parent.name == "seminar" and references
    for reference in references:
        assert re.search(r"\b(19|20)\d\d[a-z]?\b.*https://(arxiv\.org/abs|doi\.org)/", reference), reference
    if path.parent.name != "seminar":
        assert any(question.check for question in asked_in(texts[1].strip().splitlines()[-1]))
        assert len(re.findall(r"^\|", texts[2], re.M)) >= 5


@pytest.mark.parametrize("path", LESSONS, ids=lambda p: p.stem)
def test_slides_typeset_all_the_maths_of_a_lesson(path):
    slides = "".join(slide.text for slide in deck(json.loads(path.read_text(encoding="utf-8")), asked_in))
    assert 'display="block"' in slides and not re.findall(r".{0,30}[$\\].{0,30}", slides)
    assert not re.findall(r"&lt;/?(?:details|summary)", slides)


def test_pages_of_the_lab_have_the_names_that_lessons_give_them(tmp_path):
    import fedlab_widgets as fl

    text = "".join(path.read_text(encoding="utf-8") for path in NOTEBOOKS)
    named = re.findall(r"the (?:page|tab) \*([^*]+)\*", text)
    assert named and {*named} <= {*fl.Lab(name=str(tmp_path)).pages.makers}
