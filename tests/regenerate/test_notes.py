"""The teaching notes have their lessons' results. To renew them: python -m tests.regenerate notes"""

import nbformat
import pandas as pd
import pytest
from nbformat.v4 import new_code_cell

from ..manual.examples import same_output
from .notes import BLOCK, NAMES, cell_index, digest, is_current, markdown_table, notes_of, refreshed

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("name", NAMES)
def test_notes_are_current(name):
    cells = nbformat.read(NAMES[name], as_version=4).cells
    blocks = BLOCK.finditer(notes_of(NAMES[name]).read_text(encoding="utf-8"))
    assert [block["start"] for block in blocks if not is_current(block, cells)] == []


@pytest.mark.release
@pytest.mark.parametrize("name", NAMES)
def test_the_package_still_gives_these_results(name):
    written = BLOCK.finditer(notes_of(NAMES[name]).read_text(encoding="utf-8"))
    for old, new in zip(written, BLOCK.finditer(refreshed(NAMES[name], again=True)), strict=True):
        assert same_output(old["text"], new["text"])


def block_of(text, checksum=""):
    return BLOCK.match(f"<!-- output: print(x) -->\n{text}<!-- end {checksum} -->")


def test_edited_code_and_edited_results_are_noticed():
    cells = [new_code_cell("x = 1"), new_code_cell("print(x)")]
    checksum = digest(block_of(""), "1", cells)
    assert is_current(block_of("1", checksum), cells)
    assert not is_current(block_of("2", checksum), cells)
    assert not is_current(block_of("1", checksum), [new_code_cell("x = 2"), cells[1]])


@pytest.mark.parametrize("count", [0, 2])
def test_a_block_must_name_one_cell(count):
    with pytest.raises(ValueError):
        cell_index(block_of(""), [new_code_cell("print(x)")] * count)


def test_values_stay_in_their_columns():
    frame = pd.DataFrame({"mean": {("a", "x"): 1, ("a", "y"): 2}})
    assert markdown_table(frame.to_html()).splitlines()[2:] == ["| a | x | 1 |", "|  | y | 2 |"]
