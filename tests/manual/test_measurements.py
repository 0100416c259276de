"""The figures and counts of `results.md` follow the stored measurements."""

import re

import pytest

from ..stored_png import stored_values
from .write_measurements import DATA, DOCS, agreement, figures, plotted


@pytest.mark.slow
def test_figures_are_current():
    for path, figure in figures().items():
        assert stored_values(path) == plotted(figure), "run python -m tests.regenerate results"


def test_the_pages_quote_the_counts_of_the_stored_reproductions():
    for page in (DOCS / "results.md", DOCS.parents[1] / "README.md"):
        assert agreement() in " ".join(page.read_text(encoding="utf-8").split()), page.name


def test_tables_are_rectangular_and_their_scripts_exist():
    for name, entry in DATA["tables"].items():
        assert {len(row) for row in entry["rows"]} == {len(entry["columns"])}, name
        assert all((DOCS.parents[1] / file).exists() for file in re.findall(r"tests/\S+", entry["command"])), name
