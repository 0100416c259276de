"""A model taken out of the lab: it predicts the same where FedLab Widgets is not installed."""

import runpy
import sys
import warnings
from io import StringIO

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl


def test_thresholds_follow_the_sensitive_column_of_a_file(tmp_path, refused, monkeypatch, capsys):
    """Groups whose codes differ only as text, in a German export; the column is withheld from the features."""
    draw = np.random.default_rng(0)
    second = draw.random(1500) < 0.5
    score = draw.normal(size=1500) + 1.5 * second
    frame = pd.DataFrame({"id": [f"{i:05}" for i in range(1500)], "Größe": score.round(2),
                          "code": np.where(second, "1.10", "1.1"),
                          "hired": np.where(score + draw.normal(size=1500) > 0.7, "ja", "nö")})
    file = tmp_path / "people.csv"
    frame.to_csv(file, sep=";", decimal=",", index=False, encoding="cp1252")
    with warnings.catch_warnings(action="ignore"):
        task = fl.from_file(file, "hired", sensitive="code", favourable="ja", exclude=["id"], encoding="cp1252")
        run = fl.run(fl.recipe("fair-thresholds").changed(task=task, rounds=3), tmp_path / "run")
        predicted = run.predict(file)
        unfair = run.predict(file, thresholds=False)
    assert (fl.open_run(run.path).predict(frame) == predicted).all()
    gaps = [abs(np.mean(found[second] == "ja") - np.mean(found[~second] == "ja")) for found in (predicted, unfair)]
    assert gaps[0] < 0.05 and gaps[1] > 0.4
    refused(lambda: run.predict(frame.drop(columns="code")), "threshold for each group", "sensitive column")
    refused(lambda: run.predict(frame.assign(code=frame.code.mask(frame.index == 4, 77))), "not one of the", "row 5")
    monkeypatch.setattr(sys, "argv", [str(run.save_model(tmp_path / "model") / "new_rows.py"), str(file)])
    capsys.readouterr()
    runpy.run_path(sys.argv[0], run_name="__main__")
    found = pd.read_csv(StringIO(capsys.readouterr().out), dtype=str)
    assert found.prediction.tolist() == predicted.tolist() and found.id.tolist() == frame.id.tolist()


@pytest.mark.slow
def test_a_cnn_has_a_graph(tmp_path):
    run = fl.run(fl.Experiment(task="digits", partition=fl.IID(clients=3), net="cnn", rounds=1, local=fl.SGD(steps=1)),
                 out=tmp_path / "run", progress=False)
    folder = run.save_model(tmp_path / "model")
    from fedlab_widgets.runs.export.new_rows import predict

    x = np.random.default_rng(0).random((5, 1, 8, 8))
    assert predict(x, folder).tolist() == run.predict(x).tolist()
    with pytest.raises(fl.BadInput, match="already exists; choose a new folder"):
        run.save_model(folder)
