"""Every notebook of the course runs to its end (with a small budget), and is committed without widget state."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import nbformat
import pytest

from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.course.slides import deck
from fedlab_widgets.course.teacher import asked_in, lessons, teacher_folder
from fedlab_widgets.runs.store.answer_sheet import AnswerFile

from ..tiny_language import tiny_model
from ..tiny_photos import tiny_vit

COURSE = Path(__file__).parents[2] / "notebooks"
NOTEBOOKS = notebooks(COURSE)
LESSONS = [*lessons(COURSE), *notebooks(COURSE / "de")]
TUTORIALS = COURSE / "tutorials"
# They need Flower or a model, and have tests of their own.
SPECIAL = {"5_from_the_lab_to_three_sites", "7_fine_tune_a_language_model", "8_from_photos_to_a_private_model"}
REPRESENTATIVES = [
    *(path for path in notebooks(TUTORIALS) if path.stem not in SPECIAL),
    COURSE / "01_one_model.ipynb", COURSE / "11_who_is_treated_differently.ipynb", COURSE / "de/01_ein_modell.ipynb"]
# They need a real model, and run only in `python -m tests.regenerate`.
DOWNLOADS = {"requests", "search_by_language_model", "lora_in_less_memory", "seeds_instead_of_weights"}
OTHERS = [path for path in NOTEBOOKS if path not in REPRESENTATIVES and path.stem not in SPECIAL | DOWNLOADS]
STATIC = {"text/plain", "text/html", "text/markdown", "text/latex", "image/png", "image/jpeg", "image/svg+xml"}


@pytest.fixture
def execute(tmp_path_factory, monkeypatch, warm_kernel):
    """execute(path, folder) runs a notebook with nbval in a new kernel, and fails at the first error."""
    data = tmp_path_factory.mktemp("jupyter")
    (data / "kernels/warm").mkdir(parents=True)
    (data / "kernels/warm/kernel.json").write_text(json.dumps(
        {"argv": warm_kernel, "language": "python", "display_name": "Python 3"}))
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(data))
    monkeypatch.setenv("FEDLAB_CACHE", str(data / "cache"))   # a pretrained model stores its features there

    def run(path, folder):
        notebook = nbformat.read(path, as_version=4)
        notebook.cells = [cell for cell in notebook.cells if not cell.source.startswith("%pip")]
        for cell in notebook.cells:   # nbval refuses what a lesson stores: outputs of cells that have not run
            cell.get("outputs", []).clear()
        nbformat.write(notebook, folder / path.name)
        command = [sys.executable, "-m", "pytest", "-q", "-x", "-c", os.devnull, "--rootdir", folder,
                   "--disable-plugin-autoload", "-p", "no:cacheprovider", "-p", "nbval.plugin", "-p", "nbval_ipc",
                   "--nbval-lax", "--nbval-kernel-name", "warm", "--nbval-kernel-startup-timeout", "600", path.name]
        shutil.copy(Path(__file__).with_name("nbval_ipc.py"), folder)
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-1000:]
    return run


@pytest.fixture
def run_briefly(execute, tmp_path, monkeypatch):
    """run_briefly(path) runs a notebook in its short form, or else with two rounds per run."""
    def run(path):
        if short_form := re.search(r"FEDLAB_(FAST|SHORT)", path.read_text(encoding="utf-8")):
            monkeypatch.setenv(short_form[0], "1")
        else:
            monkeypatch.setenv("FEDLAB_ROUNDS", "2")
        execute(path, tmp_path)
        tried = [name for name, question in AnswerFile(tmp_path).read().questions.items() if question.tries]
        assert tried == [], "a lesson's starter code must not count as an attempt"
    return run


@pytest.mark.slow
@pytest.mark.parametrize("path", REPRESENTATIVES, ids=lambda p: p.stem)
def test_runs(path, run_briefly):
    run_briefly(path)


@pytest.mark.slow
@pytest.mark.parametrize("name, model, save_tiny", [
    ("7_fine_tune_a_language_model", "distilbert/distilgpt2", tiny_model),
    ("8_from_photos_to_a_private_model", "facebook/dinov2-small", tiny_vit)], ids=["language", "photos"])
def test_a_tutorial_runs_with_a_tiny_model(name, model, save_tiny, run_briefly, tmp_path, monkeypatch):
    """A folder with the model's name takes precedence over the Hugging Face Hub."""
    pytest.importorskip("peft")
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    save_tiny(tmp_path / model)
    run_briefly(TUTORIALS / f"{name}.ipynb")


@pytest.mark.slow
@pytest.mark.skipif("FEDLAB_FLOWER" not in os.environ, reason="FEDLAB_FLOWER is not set")
def test_the_tutorial_on_flower_sites_runs(run_briefly):
    run_briefly(TUTORIALS / "5_from_the_lab_to_three_sites.ipynb")


@pytest.mark.release
@pytest.mark.parametrize("path", OTHERS, ids=lambda p: f"{p.parent.name}-{p.stem}")
def test_every_other_notebook_runs(path, run_briefly):
    run_briefly(path)


@pytest.mark.slow
def test_an_error_in_a_cell_fails_and_the_kernel_takes_no_port(execute, tmp_path):
    code = "import ipykernel\nraise ValueError('transport ' + ipykernel.get_connection_info(unpack=True)['transport'])"
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(code)]), tmp_path / "broken.ipynb")
    with pytest.raises(AssertionError, match="transport ipc"):
        execute(tmp_path / "broken.ipynb", tmp_path)


@pytest.mark.slow
def test_a_cell_may_send_more_messages_than_a_socket_holds(execute, tmp_path):
    """A progress bar does so in a long cell."""
    code = "from IPython.display import clear_output\nfor _ in range(4000): clear_output()"
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(code)]), tmp_path / "busy.ipynb")
    execute(tmp_path / "busy.ipynb", tmp_path)


@pytest.mark.release
def test_lessons_in_full_with_every_question_answered(tmp_path, execute):
    """A teacher's solved copies, without a limit on rounds, and with a wrong answer before each right one."""
    copies = sorted((teacher_folder(tmp_path / "teacher") / "solved").glob("*.ipynb"))
    for copy in copies:
        text = copy.read_text(encoding="utf-8")
        wrong = re.sub(r'fl\.ask\(\\"([\w-]+)\\", ', r'fl.ask(\\"\1\\", -123456789); \g<0>', text)
        copy.write_text(wrong, encoding="utf-8")
        execute(copy, copy.parent)
    answered = AnswerFile(copies[0].parent).read().questions
    assert len(answered) > 6 * len(copies) and all(its.tries[-1].right for its in answered.values())


@pytest.mark.slow
@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda p: p.stem)
def test_is_committed_clean(path):
    note = nbformat.read(path, as_version=4)
    nbformat.validate(note)
    assert path.stat().st_size < 400_000 and "widgets" not in note.metadata
    outputs = [output for cell in note.cells for output in cell.get("outputs", ())]
    if path.parent.name == "seminar" or path.stem == "colab":   # the others can be read without running them
        assert not outputs
    assert not [output for output in outputs if output.output_type == "error"]
    assert {kind for output in outputs for kind in output.get("data", ())} <= STATIC


@pytest.mark.slow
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
