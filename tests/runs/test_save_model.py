"""A model taken out of the lab: it predicts the same where FedLab Widgets is not installed."""

import runpy
import subprocess
import sys
import warnings
from io import StringIO

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl

WITHOUT = "import runpy, sys; sys.modules['fedlab_widgets'] = None; sys.argv = sys.argv[1:]; runpy.run_path(sys.argv[0], run_name='__main__')"  # noqa: E501


def people(n, seed):
    draw = np.random.default_rng(seed)
    frame = pd.DataFrame({"age": draw.integers(18, 90, n).astype(float),
                          "town": draw.choice(["Köln", "Bonn", "Ulm"], n),
                          "since": pd.Timestamp("2020-01-01") + pd.to_timedelta(draw.integers(0, 900, n), "D"),
                          "ward": draw.choice(["a", "b"], n)})
    frame["ill"] = np.where(frame["age"] + 20 * (frame["town"] == "Ulm") > 60, "yes", "no")
    frame.loc[::7, "age"] = np.nan
    return frame


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    task = fl.from_frame(people(400, 0), "ill", client="ward", favourable="no")
    e = fl.Experiment(task=task, rounds=20, net=fl.MLP(hidden=(16,)))
    return fl.run(e, out=tmp_path_factory.mktemp("model") / "run", progress=False)


@pytest.mark.slow
def test_new_people_are_predicted_alike_without_the_package(run, tmp_path):
    folder, new = run.save_model(tmp_path / "model"), people(50, 1)
    assert {p.name for p in folder.iterdir()} == {"model.pt2", "model.json", "new_rows.py", "table_reader"}
    new.drop(columns="ill").to_csv(tmp_path / "new.csv", index=False)
    done = subprocess.run([sys.executable, "-c", WITHOUT, "new_rows.py", str(tmp_path / "new.csv")], cwd=folder,
                          capture_output=True, encoding="utf-8", timeout=600)
    assert done.returncode == 0, done.stderr
    found = pd.read_csv(StringIO(done.stdout))["prediction"]
    assert found.tolist() == [("no", "yes")[i] for i in run.predict(new)]
    assert (found == new["ill"]).mean() > 0.8 and found.nunique() == 2
    with pytest.raises(fl.BadInput, match="already exists; choose a new folder"):
        run.save_model(folder)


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
        task = fl.from_file(file, "hired", sensitive="code", favourable="ja", exclude=["id"])
        run = fl.run(fl.recipe("fair-thresholds").changed(task=task, rounds=3), tmp_path / "run")
        predicted = np.array(task.labels)[run.predict(file)]
        unfair = np.array(task.labels)[run.predict(file, thresholds=False)]
    assert (np.array(task.labels)[fl.open_run(run.path).predict(frame)] == predicted).all()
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
    assert predict(x, folder).tolist() == [str(i) for i in run.predict(x)]
