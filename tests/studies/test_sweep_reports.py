"""What a sweep reports: the selected model, earlier calls, each warning once; and its locks on a network drive."""

import errno
import json
import math
from unittest import mock

import numpy as np
import pandas as pd
import pytest
from filelock import FileLock

import fedlab_widgets as fl
from fedlab_widgets.runs.store.folder_lock import taking_turns
from fedlab_widgets.studies.tune import Trial

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Dirichlet(clients=4, alpha=0.1), rounds=1,
                     local=fl.SGD(batch=128), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
EARLY = BASE.changed(rounds=30, schedule=fl.Synchronous(sampler=fl.UniformSampler(m=1)),
                     **{"evaluate.patience": 2, "evaluate.monitor": "mean_client", "local.lr": 1.0})


def swept(out, methods=("fedavg",), base=BASE, seeds=1, **options):
    return fl.sweep(base, {"method": methods}, seeds=seeds, out=out, workers=1, progress=False, **options)


def best_row(run):
    row = run.history.loc[run.history.mean_client.idxmax()]
    assert row.accuracy != run.history.accuracy.iloc[-1]
    return row


def test_tables_and_comparisons_report_the_selected_model_also_from_an_older_record(tmp_path):
    found = swept(tmp_path, base=EARLY)
    best = best_row(run := fl.open_run(tmp_path / found.data.folder[0]))
    [file] = tmp_path.rglob("results-*.json")
    record = json.loads(file.read_bytes())
    del record["row"]["selected_round"]
    record["row"]["accuracy"] = run.history.accuracy.iloc[-1]
    file.write_text(json.dumps(record))
    for each in (found, fl.open_sweep(tmp_path)):
        assert each.table()[["mean", "selected_round"]].values.tolist() == [[best.accuracy, best["round"]]]
        assert each.data["round"][0] == len(run.history) and each.notes[0] in each.to_latex()
    assert set(fl.compare([run], "accuracy").data.selected) == {best.accuracy}


def test_tuning_ranks_the_selected_models(tmp_path):
    best = best_row(fl.run(EARLY.changed(seed=1000), tmp_path / "run", progress=False))
    found = swept(tmp_path / "sweep", base=EARLY, tune={"local.lr": [1.0]}, tune_seeds=1)
    [trial] = fl.tune(EARLY, 600, proposer="random", space={"local.lr": [1.0]}, tune_seeds=1).trials
    assert found.trials.validation[0] == trial.held_out == best.mean_client and trial.score == best.accuracy


def test_an_undefined_value_is_left_out_and_counted(tmp_path):
    found = swept(tmp_path, seeds=2, read=lambda run: {"mine": 3.0 if run.experiment.seed else math.nan})
    assert found.table("mine")[["mean", "n"]].values.tolist() == [[3, 1]] and "n = 1" in found.to_csv(read="mine")


def test_tuning_leaves_out_a_seed_whose_metric_is_undefined():
    seeds = [Trial({}, 1, problem="undefined", undefined=1), Trial({}, 1, 0.25, score=0.5), Trial({}, 1, 0.75)]
    with mock.patch("fedlab_widgets.studies.tune._one_seed", side_effect=seeds):
        found = fl.tune(BASE, 600, proposer="random", space={"local.lr": [0.1]})
    assert [(t.held_out, t.score, t.problem) for t in found.trials] == [(0.5, 0.5, "")]
    assert "n = 2" in found.rows()[1][-1]


def test_a_stored_table_names_the_positive_class(tmp_path):
    x = np.random.default_rng(0).normal(size=(60, 2))
    task = fl.from_arrays(x, np.where(x[:, 0] > 0, "attack", "normal"), positive="attack", metrics=["recall"])
    swept(tmp_path, base=BASE.changed(task=task, partition=fl.IID(clients=2)))
    assert "attack" in fl.open_sweep(tmp_path).to_latex(read="recall")


@pytest.mark.parametrize("options", [{}, {"tune": {"local.lr": [0.3]}, "tune_seeds": 1}], ids=["plain", "tuned"])
def test_a_narrower_call_hides_nothing_of_the_same_experiment(tmp_path, options):
    wide = swept(tmp_path, ["fedavg", "fedavgm"], seeds=2, **options)
    assert len(swept(tmp_path, ["fedavgm"], **options).data) == 1
    assert fl.open_sweep(tmp_path).table().equals(wide.table())
    swept(tmp_path, ["fedprox"], **options)
    assert (found := fl.open_sweep(tmp_path)).table().n.tolist() == [2, 2, 1] and not found.missing
    swept(tmp_path, ["fedadam"], BASE.changed(rounds=2), **options)
    assert fl.open_sweep(tmp_path).axes == {"method": ("FedAdam",)}


def test_a_chapter_on_privacy_and_fairness_needs_no_editing(tmp_path):
    rng = np.random.default_rng(0)
    table = pd.DataFrame({"score": rng.normal(size=1500), "sex_at_birth": rng.choice(["f", "m"], 1500)})
    table["score"] += table.sex_at_birth == "m"
    table["hired"] = table.score > 0.5
    setting = fl.Experiment(task=fl.from_frame(table, "hired", sensitive="sex_at_birth"), net=fl.Logistic(), rounds=2,
                            partition=fl.IID(clients=2), local=fl.SGD(lr=0.5, epochs=1))
    axes = {"fairness": {"none": (), "thresholds": fl.FairThresholds()},
            "local": {"plain": setting.local, "private": setting.local.private(epsilon=8, secret_noise=False)}}
    fl.sweep(setting, axes, seeds=2, out=tmp_path, workers=1, progress=False)
    found = fl.open_sweep(tmp_path)

    assert found.table("epsilon")["mean"].tolist() == pytest.approx([math.inf, 8] * 2, abs=0.1)
    assert found.summary("test_parity_gap(f - m)").winners == {("thresholds", "plain"), ("thresholds", "private")}
    figure = found.figure(kind="curves")
    assert figure.caption.count("*") == 1
    for drawn in figure, found.figure("accuracy", x="loss"), found.figure("accuracy"):
        assert "Test accuracy" in drawn.caption and "2 seeds" in drawn.caption
    assert {line.name[-1] == "*" for line in figure.figure.data if line.name} == {True, False}
    for text in (found.methods_text(latex=True), found.runs("thresholds", "private")[0].methods_text(latex=True)):
        assert "hired" in text and r"sex\_at\_birth" in text and text.count("%") == text.count(r"\%") > 0
    assert r"$\varepsilon$" in figure.to_latex("a_b.pdf") and "{a_b.pdf}" in figure.to_latex("a_b.pdf")


def test_each_warning_is_shown_once(tmp_path):
    with pytest.warns() as caught:
        found = swept(tmp_path, [fl.FedAvg(), fl.FedProx()], BASE.changed(local__steps=1), seeds=2)
    assert found.data.notes.iloc[-1] >= 1
    [text] = [text for text, rows in found.warnings.items() if rows == ("FedProx",)]
    assert sum(text in str(each.message) for each in caught) == 1 and fl.open_sweep(tmp_path).warnings == found.warnings


def test_the_panel_retries_a_failed_run(tmp_path):
    panel = fl.SweepPanel(BASE, {"method": [fl.FedLC()]}, seeds=1, out=tmp_path)
    with mock.patch.object(fl.FedLC, "train", side_effect=KeyError("a bug")):
        panel.start()
        panel.wait(600)
    assert panel.sweep.data.status.tolist() == ["failed"] and not panel.buttons["start"].disabled
    panel.start()
    panel.wait(600)
    assert panel.sweep.data.status.tolist() == ["finished"]
    panel.close()


def test_a_lock_survives_a_stale_handle_and_its_file_stays(tmp_path, monkeypatch):
    errors, acquire = [OSError(errno.ESTALE, "Stale file handle")], FileLock.acquire

    def stale_once(lock):
        if errors:
            raise errors.pop()
        return acquire(lock)

    monkeypatch.setattr(FileLock, "acquire", stale_once)
    with taking_turns(tmp_path / "run"), pytest.raises(fl.BadInput):
        taking_turns(tmp_path / "run", wait=False)
    assert not errors and (tmp_path / ".run.lock").exists()
