"""The table of one-liners in Getting started: each runs without a warning, and each edit changes the experiment."""

import re

import pytest

import fedlab_widgets as fl

from .examples import EXAMPLE, ROOT

PAGE = (ROOT / "notebooks" / "docs" / "getting-started.md").read_text(encoding="utf-8")
TABLE = PAGE.partition("## Everyday one-liners")[2].partition("\n## ")[0]
LINES = re.findall(r"\| `([^|]+)` \|$", TABLE, re.M)


def test_every_row_of_the_table_is_found():
    assert len(LINES) == TABLE.count("\n|") - 2 > 0


@pytest.mark.slow
@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("line", LINES)
def test_a_one_liner_runs(line, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    exec(EXAMPLE.search(PAGE)["code"].partition("run = ")[0], scope := {})
    experiment = scope["experiment"].changed(rounds=2)
    run = fl.run(experiment) if re.search(r"(?<!\.)\brun\b", line) else None
    result = eval(line, {"fl": fl, "experiment": experiment, "run": run})
    if isinstance(result, fl.Experiment):
        assert result != experiment
        result = fl.run(result)
    if isinstance(result, fl.Run):
        assert result.status == "finished"
    else:
        assert len(getattr(result, "data", result)) > 0
