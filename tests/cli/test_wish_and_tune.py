"""From a wish to a file, and from that to better settings."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli import _status


@pytest.mark.slow
def test_wish_then_tune(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    wish = ["wish", "points with 100 rows, iid, 2 clients, one round, lr 1e-5", "--model", "", "--out", "a.json"]
    assert _status(wish) == 0 and "rounds: 30 → 1, for “one round”" in capsys.readouterr().out
    assert _status(wish) == 2 and "already exists" in capsys.readouterr().err
    assert _status(["tune", "a.json", "--out", "b.json", "--seconds", "600"]) == 0
    assert len(capsys.readouterr().out.splitlines()) == 1 + 19 + 2   # heads, tries, what was found and how to go on
    assert fl.Experiment.from_json((tmp_path / "b.json").read_bytes()).local.lr > 1e-3
    assert not (tmp_path / "runs").exists()
