"""The command finds its targets, and writes only what is selected."""

import shutil

import nbformat
import pytest

from .__main__ import TARGETS, main

pytestmark = pytest.mark.slow


def test_every_target_lists_its_names(capsys):
    main([*TARGETS, "--list"])
    assert [line.partition(":")[0] for line in capsys.readouterr().out.splitlines()] == list(TARGETS)


@pytest.mark.parametrize("arguments", ["manuals --list", "manual --only nothing --list"])
def test_an_unknown_selection_is_refused(arguments):
    with pytest.raises(SystemExit, match="2"):
        main(arguments.split())


def test_only_the_selected_lesson_gets_its_questions_back(tmp_path, monkeypatch):
    from . import questions

    original = questions.NAMES["01_one_model"]
    note = nbformat.read(original, as_version=4)
    next(cell for cell in note.cells if cell.source.startswith("fl.ask(")).outputs = []
    nbformat.write(note, tmp_path / "a.ipynb")
    shutil.copy(tmp_path / "a.ipynb", tmp_path / "b.ipynb")
    monkeypatch.setattr(questions, "NAMES", {path.stem: path for path in tmp_path.iterdir()})
    main(["questions", "--only", "a"])
    assert nbformat.read(tmp_path / "a.ipynb", as_version=4) == nbformat.read(original, as_version=4) != note
    assert nbformat.read(tmp_path / "b.ipynb", as_version=4) == note
