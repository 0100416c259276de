"""A value means the same in training, in `predict`, in the export's script, and when training goes on."""

import io
import subprocess
import sys

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of
from fedlab_widgets.readers.tables.read_table import load_table

pytestmark = pytest.mark.filterwarnings("ignore")
WITHOUT_US = "import runpy, sys; sys.modules['fedlab_widgets'] = None; del sys.argv[0]; "
WITHOUT_US += "runpy.run_path(sys.argv[0], run_name='__main__')"


def loans(seed, n=60):
    rng = np.random.default_rng(seed)
    frame = pd.DataFrame(
        {
            "amount": rng.integers(200, 9000, n) + 1000 * seed,
            "sex": rng.choice(["f", "m"], n),
            "town": rng.choice(["Liège", "Bern", "NA", None], n),
            "day": pd.Timestamp("2024-01-13") + pd.to_timedelta(rng.integers(0, 15, n), "D"),
        }
    )
    return frame.assign(late=np.where(frame.amount > frame.amount.median(), "yes", "no"))


def trained(task, folder, **settings):
    e = fl.Experiment(task=task, **{"net": fl.Logistic(), "partition": fl.IID(clients=2), "rounds": 1} | settings)
    return fl.run(e, folder, progress=False)


def by_script(run, folder, *files):
    run.save_model(folder)
    for file in files:
        command = [sys.executable, "-c", WITHOUT_US, folder / "new_rows.py", file, "--probabilities"]
        printed = subprocess.run(command, capture_output=True, check=True).stdout
        yield pd.read_csv(io.BytesIO(printed)).iloc[:, -2:].to_numpy()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(1, 6))])
def test_training_predict_and_the_script_make_the_same_features(seed, tmp_path):
    frame, rng, file = loans(seed), np.random.default_rng(seed), tmp_path / "loans.csv"
    written = frame.assign(amount=[f"{value:,}".replace(",", ".") for value in frame.amount])
    written.loc[0, "amount"], frame.loc[0, "amount"] = "783", 783
    encoding, form = rng.choice(["cp1252", "utf-16", "utf-8-sig"]), rng.choice(["%d.%m.%Y", "%Y-%m-%d"])
    written[rng.permutation(frame.columns)].to_csv(file, sep=";", index=False, encoding=encoding, date_format=str(form))
    task = fl.from_file(file, "late", encoding=str(encoding))
    run = trained(task, tmp_path / "run")
    expected = run.model()(torch.from_numpy(rows_of(task)["x"])).softmax(1).detach()
    for found in (run.predict_proba(file), run.predict_proba(frame), *by_script(run, tmp_path / "model", file)):
        np.testing.assert_allclose(found, expected, atol=1e-6)


@pytest.mark.slow
def test_the_columns_of_a_frame_of_features_keep_their_names(tmp_path):
    x = pd.DataFrame(np.random.default_rng(0).normal(size=(40, 3)), columns=["c", "a", "b"])
    y, shuffled = x.a > x.b, x[["a", "b", "c"]]
    task = fl.from_arrays(x[:30], y[:30], test=(shuffled[30:], y[30:]))
    np.testing.assert_array_equal(task.load().test_x, x[30:].astype("float32"))
    run = trained(task, tmp_path / "run")
    shuffled.assign(note="x").to_csv(tmp_path / "named.csv", index=False, sep=";", decimal=",")
    x.to_csv(tmp_path / "bare.csv", index=False, header=False)
    files = tmp_path / "named.csv", tmp_path / "bare.csv"
    for found in (run.predict_proba(shuffled), *by_script(run, tmp_path / "model", *files)):
        np.testing.assert_allclose(found, run.predict_proba(x.to_numpy()), atol=1e-6)
    with pytest.raises(fl.BadInput, match="lacks 'c'"):
        run.predict(x.rename(columns={"c": "d"}))


def test_a_runs_model_trains_on_only_with_its_preparation(tmp_path):
    first, later = trained(fl.from_frame(loans(0), "late"), tmp_path / "first"), loans(3)
    with pytest.raises(fl.BadInput, match=r"schema=fl\.open_run\("):
        trained(fl.from_frame(later, "late"), tmp_path / "refused", net=first.model())
    task = fl.from_frame(later[later.columns[::-1]], schema=fl.open_run(first.path))
    second = trained(task, tmp_path / "second", net=first.model(), local=fl.SGD(lr=1e-12))
    np.testing.assert_allclose(second.predict_proba(later), first.predict_proba(later), atol=1e-6)
    with pytest.raises(fl.BadInput, match="'maybe'"):
        fl.from_frame(later.assign(late=["maybe", "no", "yes"] * 20), schema=first)


def test_a_time_is_a_feature_only_on_request():
    assert "day" not in fl.from_frame(loans(0), "late", split_by_time="day").preparation().names
    assert "day" in fl.from_frame(loans(0), "late", split_by_time="day", include="day").preparation().names


@pytest.mark.parametrize(
    "schema", [None, fl.Schema(outcome="late", labels=["no", "yes"], categories={"sex": "f m".split()})]
)
def test_an_unknown_category_refuses_no_test_set_and_adds_no_feature(schema):
    frame = loans(0)[["sex", "late"]]
    task = fl.from_frame(frame, "late", test=frame[:3].assign(sex=["M", "x", None]), schema=schema)
    assert task.load().test_x.tolist() == ([[0, 1], [0, 0], [0, 0]] if schema else [[1], [0.5], [0.5]])


@pytest.mark.parametrize(
    "cells, values",
    [
        ("783 1.169 12.000", [783, 1169, 12000]),
        ("783 1.169 0.125", [783, 1.169, 0.125]),
        ("4300 1.169", [4300, 1.169]),
        ("1.169 2.500", [1.169, 2.5]),
    ],
)
def test_points_between_thousands(cells, values):
    text = "a;b\n" + "".join(f"x;{cell}\n" for cell in cells.split())
    assert load_table(text.encode()).frame.b.tolist() == values


@pytest.mark.parametrize("second, rows", [("years,kg,-,0/1", 8), ("years,,,", 8), ("NA,NA,f,NA", 9), ("old,70,f,1", 9)])
def test_a_row_of_units_is_no_sample(second, rows):
    text = f"age,weight,sex,ill\n{second}\n" + "".join(f"{20 + i},{60 + i},{'fm'[i % 2]},{i % 2}\n" for i in range(8))
    assert len(load_table(text.encode()).frame) == rows


@pytest.mark.parametrize("unlabelled", [lambda rows: rows.drop(columns="late"), lambda rows: rows.assign(late=None)])
def test_a_test_file_without_outcomes_is_left_out(unlabelled, tmp_path):
    loans(0).to_csv(tmp_path / "train.csv", index=False)
    unlabelled(loans(1)).to_csv(tmp_path / "test.csv", index=False)
    task = fl.from_file(tmp_path, "late")
    assert task.shape[0] == 60 and len(task.load().test_y) == 12 and "test.csv" in str(task.report)


def test_a_task_brings_its_clients_unless_the_edit_names_a_partition():
    task, simulated = fl.from_frame(loans(0), "late", client="sex"), fl.Dirichlet(clients=5)
    e = fl.Experiment(task=fl.Digits(), partition=simulated)
    pooled = e.changed(task=task, partition=simulated)
    assert e.changed(task=task).partition == fl.Natural() and pooled.partition == simulated
    assert e.changed(partition=fl.NoisyLabels(of=simulated)).changed(task=task).partition.of == fl.Natural()
    assert e.changed(task=task, clients=3).partition.clients == 3
    assert pooled.changed(task=fl.from_frame(loans(0), "late", client="sex", exclude="day")).partition == simulated


@pytest.mark.slow
@pytest.mark.parametrize("is_table", [True, False])
def test_one_correction_gives_an_export_with_epsilon_and_keeps_the_comparison(is_table, tmp_path):
    frame = loans(0, 400).assign(patient_id=np.arange(400) // 4)
    x, y = np.random.default_rng(0).normal(size=(400, 2)), frame.amount.to_numpy(float)
    task = fl.from_frame(frame, "late") if is_table else fl.from_arrays(x, y)
    partition = fl.Dirichlet(clients=3) if is_table else fl.IID(clients=3)
    private = fl.Experiment(task=task, net=fl.Logistic(), partition=partition, local=fl.SGD().private(3), rounds=1)
    with pytest.raises(fl.BadInput) as refusal:
        fl.run(private, tmp_path / "first", progress=False).save_model(tmp_path / "model")
    names = {"fl": fl, "frame": frame, "experiment": private}
    names["task"] = fl.from_arrays(x, (y - 4000) / 2000, scale_targets=False)
    for paragraph in str(refusal.value).split("\n\n"):
        if paragraph.startswith(("schema =", "experiment =")):
            exec(paragraph, names)
    corrected = fl.run(names["experiment"], tmp_path / "second", progress=False)
    plain = fl.run(names["experiment"].changed(privatise=None), tmp_path / "plain", progress=False)
    assert '"guarantee": "ε = ' in (corrected.save_model(tmp_path / "model") / "model.json").read_text("utf-8")
    assert corrected.predict().rows.tolist() == plain.predict().rows.tolist()


def test_training_on_keeps_the_scale_of_the_targets(tmp_path):
    early, later = loans(0).drop(columns="day"), loans(3).drop(columns="day")
    settings = {"partition": fl.IID(clients=2), "rounds": 1}
    task = fl.from_frame(early, "amount", kind="regression")
    first = fl.run(fl.Experiment(task=task, **settings), tmp_path / "first", progress=False)
    frozen = fl.Experiment(
        task=fl.from_frame(later, schema=first), net=first.model(), local=fl.SGD(lr=1e-9), **settings
    )
    second = fl.run(frozen, tmp_path / "second", progress=False)
    np.testing.assert_allclose(second.predict(later), first.predict(later), rtol=1e-4)
