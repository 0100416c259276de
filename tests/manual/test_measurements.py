"""The figures and counts of `results.md` follow the stored measurements."""

import re
from collections import Counter

import pytest

from ..stored_png import stored_values
from .write_measurements import DATA, DOCS, SETTINGS, figures, plotted, reproductions, verdict


@pytest.mark.long
def test_figures_are_current():
    for path, figure in figures().items():
        assert stored_values(path) == plotted(figure), "run python -m tests.regenerate results"


def test_verdicts_are_those_that_the_page_counts():
    assert sum(len(setting.cases) for setting in SETTINGS.values()) == 28
    assert Counter(verdict(case, result) for _, case, result in reproductions()) == {
        "match": 8, "miss": 2, "does not test the method": 7}


def test_tables_are_rectangular_and_their_scripts_exist():
    for name, entry in DATA["tables"].items():
        assert {len(row) for row in entry["rows"]} == {len(entry["columns"])}, name
        assert all((DOCS.parents[1] / file).exists() for file in re.findall(r"tests/\S+", entry["command"])), name
