"""Raw test samples of every reader, through the run and through its export, reproduce the metric that it reported."""

import csv
import json
import pickle
import subprocess
import sys
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from sklearn.metrics import accuracy_score, log_loss, root_mean_squared_error
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.runs.export import new_rows
from tests.tiny_language import tiny_model, tiny_texts
from tests.tiny_photos import tiny_photos, tiny_vit

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

WITHOUT_THE_PACKAGE = """
import contextlib, pickle, runpy, sys
sys.modules["fedlab_widgets"] = None
found = {}
for name, (folder, forms, arguments) in pickle.load(sys.stdin.buffer).items():
    script = runpy.run_path(f"{folder}/new_rows.py")
    found[name] = [script["predict"](x) for x in forms]
    assert len(found) > 1 or not {"pydantic", "transformers"} & {*sys.modules}
    if arguments:
        sys.argv[1:] = arguments
        with open(f"{folder}.csv", "w") as file, contextlib.redirect_stdout(file):
            script["main"]()
pickle.dump(found, sys.stdout.buffer)
"""
DRAW = np.random.default_rng(0)
X = DRAW.normal(size=(90, 3)).astype("float32")
FRAME = pd.DataFrame({"acid": 70 + 9 * X[:, 0], "town": np.where(X[:, 1] > 0, "Ulm", "Bonn"), "sugar": X[:, 2]})
GRADE, IS_TEST = np.digitize(X[:, 0], [-0.5, 0.5]) + 3, np.arange(90) >= 60


class Case(NamedTuple):
    """A task, its test samples in several forms, their targets, and the file among them for the command line."""

    task: Any
    forms: list
    y: Any
    net: Any = "logistic"
    file: Any = None


class Words(nn.Module):
    def __init__(self):
        super().__init__()
        self.token, self.segment = nn.Embedding(400, 2), nn.Embedding(2, 2)

    def forward(self, input_ids, attention_mask, token_type_ids):
        return (self.token(input_ids) * self.segment(token_type_ids) * attention_mask[..., None]).mean(1)


def of_frame(y):
    rows = FRAME[IS_TEST]
    task = fl.from_frame(FRAME.assign(y=y), "y", test=IS_TEST)
    return Case(task, [rows, rows.values, rows.values.tolist(), rows.to_dict("records")], y[IS_TEST])


def of_arrays(y, net="logistic"):
    return Case(fl.from_arrays(X, y, test=IS_TEST), [X[IS_TEST], torch.tensor(X[IS_TEST])], y[IS_TEST], net)


def tables(folder):
    yield "frame of integers", of_frame(GRADE)
    yield "frame of digits as text", of_frame(GRADE.astype(str))
    yield "frame, regression", of_frame(500 + 40 * X[:, 0])
    codes = np.array(["007", "=1+1", "@x"])[GRADE - 3]
    FRAME.assign(y=codes).to_csv(folder / "all.csv", index=False)
    FRAME[IS_TEST].to_csv(folder / "new.csv", index=False)
    FRAME[IS_TEST].to_parquet(folder / "new.parquet")
    task, files = fl.from_file(folder / "all.csv", "y", test=IS_TEST), [folder / "new.csv", folder / "new.parquet"]
    yield "file", Case(task, files, codes[IS_TEST], file=files[0])
    yield "arrays, one logit", of_arrays(X[:, 0] > 0.3, lambda: nn.Linear(3, 1))
    yield "arrays, several labels", of_arrays((X > 0).astype(int))
    train, test = (TensorDataset(torch.tensor(X[rows]), torch.tensor(GRADE[rows] - 3)) for rows in (~IS_TEST, IS_TEST))
    yield "dataset", Case(fl.from_datasets(train, test, classes=[*"abc"]), [X[IS_TEST]], GRADE[IS_TEST] - 3)


def images(folder):
    tiny_photos(folder / "photos", 20)
    files = tiny_photos(folder / "new", 8, seed=1)
    task = fl.from_folder(folder / "photos", test=folder / "new", size=8)
    opened = [Image.open(file).copy() for file in files]
    forms, y = [folder / "new", files, opened, [*map(np.array, opened)]], np.array([f.parent.name for f in files])
    yield "folder", Case(task, forms, y, file=folder / "new")
    yield "folder, frozen", Case(task, forms, y, fl.Pretrained(tiny_vit(folder / "vit")))


def texts(folder):
    bert, notes = tiny_model(folder / "bert", "bert", layers=1), tiny_texts(30)
    settings = json.loads((folder / "bert/tokenizer_config.json").read_text())
    settings["model_input_names"] = ["input_ids", "token_type_ids", "attention_mask"]
    (folder / "bert/tokenizer_config.json").write_text(json.dumps(settings))
    frame = pd.DataFrame({"id": range(30), "note": notes, "text": notes[::-1], "y": [3, 5] * 15, "age": X[:30, 0] + 50})
    is_test = np.arange(30) >= 20
    new = frame[is_test].drop(columns=["y", "age"])
    new.to_csv(folder / "notes.csv", index=False)
    new.to_json(folder / "notes.jsonl", orient="records", lines=True)
    (folder / "notes.txt").write_text("\n".join(new.note) + "\n")
    forms = [folder / "notes.csv", folder / "notes.jsonl", new, folder / "notes.txt", [*new.note]]

    def case(target, net, column="note", forms=forms):
        kind = "regression" if target == "age" else None
        task = fl.from_texts(frame, target, column=column, tokenizer=bert, context=12, test=is_test, kind=kind)
        return Case(task, forms, frame[target].values[is_test], net, forms[0])

    yield "texts, frozen", case("y", fl.Pretrained(bert))
    yield "texts, fine-tuned", case("y", fl.HuggingFace(path=bert))
    yield "texts, adapter, regression", case("age", fl.LoRA(of=fl.HuggingFace(path=bert)))
    yield "pairs, own model", case("y", Words, ["note", "text"], forms[:3])
    task = fl.from_texts(notes, frame.y.astype(str), test=is_test)
    yield "short texts", Case(task, forms[3:], frame.y.values[is_test].astype(str), fl.Pretrained(bert))


def trained(case, out):
    e = fl.Experiment(task=case.task, net=case.net, partition=fl.IID(clients=2), rounds=2)
    return fl.run(e, out, progress=False)


def assert_reproduced(run, case):
    """Returns the run's predictions."""
    predicted = run.predict(case.forms[0])
    if case.task.kind == "regression":
        assert root_mean_squared_error(case.y, predicted) == pytest.approx(run.reported["rmse"], rel=1e-4)
        return predicted
    assert accuracy_score(case.y, predicted) == pytest.approx(run.reported["accuracy"])
    assert predicted.dtype.kind == case.y.dtype.kind
    if case.task.kind == "classification":
        assert run.evaluate(case.forms[0], case.y)["loss"] == pytest.approx(run.reported["loss"], rel=1e-4)
        for x in case.forms:  # an untrained model can be as accurate on wrong inputs
            assert log_loss(case.y, run.predict_proba(x)) == pytest.approx(run.reported["loss"], rel=1e-4)
    return predicted


@pytest.mark.slow
def test_the_run_and_its_export_reproduce_the_reported_metric(tmp_path, monkeypatch):
    pytest.importorskip("peft")
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    jobs, expected = {}, {}
    for read in (tables, images, texts):
        for name, case in read(tmp_path):
            run = trained(case, tmp_path / f"run of {name}")
            expected[name] = assert_reproduced(run, case), case.file and case.task.kind != "regression" and run
            options = ["--probabilities"] * (case.task.kind == "classification")
            jobs[name] = run.save_model(tmp_path / name), case.forms[:2], case.file and [str(case.file), *options]
    child = [sys.executable, "-c", WITHOUT_THE_PACKAGE]
    found = pickle.loads(subprocess.run(child, input=pickle.dumps(jobs), stdout=subprocess.PIPE, check=True).stdout)
    for name, (predicted, run) in expected.items():
        for exported in found[name]:
            assert (exported.dtype.kind, exported.shape) == (predicted.dtype.kind, predicted.shape), name
            assert np.allclose(exported, predicted) if predicted.dtype == float else (exported == predicted).all(), name
        if run:
            table = pd.read_csv(tmp_path / f"{name}.csv", dtype={"prediction": str})
            assert table.prediction.str.lstrip("'").tolist() == predicted.astype(str).tolist(), name
            np.testing.assert_allclose(table.filter(like="probability"), run.predict_proba(jobs[name][2][0]), atol=1e-5)
    cells = pd.read_csv(tmp_path / "file.csv", quoting=csv.QUOTE_NONE)['"prediction"']
    assert {*cells} == {'"007"', '"\'=1+1"', '"\'@x"'}


def test_what_cannot_be_rebuilt_is_refused_with_what_is_needed(tmp_path, refused):
    table = trained(of_frame(GRADE), tmp_path / "table")
    refused(lambda: table.predict(table.experiment.task.load().test_x[:, :2]), "acid, town, sugar", "run.model()")
    _, case = next(images(tmp_path))
    photos = trained(case, tmp_path / "images")
    for x in (case.task.load().test_x, case.forms[3][0], np.zeros((2, 8, 8, 3), int) + 256, []):
        refused(lambda x=x: photos.predict(x), "0 to 255")
    dataset = TensorDataset(torch.tensor(X), torch.tensor(GRADE - 3))
    folder = trained(Case(fl.from_datasets(dataset), [], None), tmp_path / "dataset").save_model(tmp_path / "model")
    refused(lambda: new_rows.predict(case.forms[1][0], folder), "[samples, 3]", "transform of your Dataset")
