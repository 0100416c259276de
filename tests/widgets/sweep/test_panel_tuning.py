"""A sweep's panel tunes as `fl.sweep` does: from its argument or its control, with Stop, and as exported code."""

import functools
import threading

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.runner import Phase

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1,
                     local=fl.SGD(lr=0.0123, batch=256), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
AXES, TUNE = {"method": ["fedavg", fl.FedProx(mu=0.5)]}, {"local.lr": np.array([0.001, 1])}
LOCK = threading.Lock()
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:the best value")]


def finished(panel):
    panel.start()
    return panel.wait(120)


def test_the_panel_and_its_code_give_the_same_table(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    panel = fl.SweepPanel(BASE, AXES, 1, tune=TUNE, tune_seeds=2)
    assert panel.tuning.tick.value and "0 of 8" in panel.bar.value and not panel.grid.path.exists()
    shown, scope = finished(panel), {}
    exec(panel.code(), scope)
    columns = ["method", "local.lr", "loss", "folder"]
    assert shown.data[columns].equals(scope["results"].data[columns]) and shown.trials.equals(scope["results"].trials)
    assert set(shown.data["local.lr"]) == {1} and "FedAvg (1.0†)" in panel.table.html
    assert "tune_seeds=2" in panel.export.code.value and panel.runner.doubts[0][1:] in panel.status.value
    assert "0.0123" not in panel.picture().replace(panel.plot.value, "")
    again = fl.SweepPanel(BASE, AXES, 1, tune=TUNE, tune_seeds=2)
    assert again.wait(60).path == shown.path and again.runner.phase is Phase.DONE and not again.runner.trained


def test_stop_keeps_the_finished_trials_and_chooses_nothing(tmp_path):
    panel = fl.SweepPanel(BASE, AXES, 1, tmp_path / "sweep", tune=TUNE, tune_seeds=1, workers=1)
    add = panel.runner._add
    panel.runner._add = lambda *run: (add(*run), panel.runner.stop())
    with pytest.raises(fl.BadInput):
        finished(panel)
    assert panel.runner.phase is Phase.STOPPED and "1 of 4" in panel.bar.value and not panel.runner.rows
    assert panel.buttons["start"].description == "Resume"
    written = {path: path.read_bytes() for path in tmp_path.rglob("events.jsonl")}
    panel.runner._add = add
    assert len(finished(panel).trials) == 4 and written == {path: path.read_bytes() for path in written}


def test_the_control_turns_tuning_on_and_off(tmp_path):
    panel = fl.SweepPanel(BASE, {"method": ["fedavg"]}, 1, tmp_path / "sweep", tune_seeds=1)
    plain = finished(panel)
    panel.tuning.box.value = "0.001, 1"
    panel.runner.join(60)
    panel.tuning.tick.value = True
    assert finished(panel).trials["local.lr"].tolist() == [0.001, 1] and panel.sweep.data.loss[0] < plain.data.loss[0]
    for text in ("fast", "-1"):
        panel.tuning.box.value = text
        assert "role=alert" in panel.status.value and text in panel.status.value and panel.buttons["start"].disabled
    panel.tuning.tick.value = False
    assert panel.wait(60).data.equals(plain.data) and panel.sweep.trials is None


@pytest.mark.parametrize("in_panel", [True, False])
def test_a_new_panel_opens_with_the_stored_tuning(tmp_path, in_panel):
    if in_panel:
        first = fl.SweepPanel(BASE, AXES, 1, tmp_path, tune_seeds=1, workers=1)
        first.tuning.box.value, first.tuning.tick.value = "0.001, 0.5", True
        tuned = finished(first)
    else:
        tuned = fl.sweep(BASE, AXES, 1, tmp_path, tune={"local.lr": [0.001, 0.5]}, tune_seeds=1, workers=1)
    panel = fl.SweepPanel(BASE, AXES, 1, tmp_path)
    assert panel.wait(60).data.equals(tuned.data) and panel.tuning.arguments() == ({"local.lr": [0.001, 0.5]}, 1)
    assert finished(panel).trials.equals(tuned.trials) and not panel.runner.trained


def test_an_untuned_call_leaves_the_tuned_table_and_a_tuned_one_replaces_it(tmp_path):
    def sweep(axes=AXES, **tuning):
        return fl.sweep(BASE, axes, 1, tmp_path, tune_seeds=1, workers=1, **tuning).data.loss.tolist()

    tuned = sweep(tune={"local.batch": [8, 16]})
    plain = finished(fl.SweepPanel(BASE, AXES, 1, tmp_path)).data.loss.tolist()
    assert plain == sweep() != tuned and fl.open_sweep(tmp_path).data.loss.tolist() == tuned
    wider = sweep({"method": [*AXES["method"], "scaffold"]})
    stored = fl.open_sweep(tmp_path)
    assert stored.data.loss.tolist() == [*tuned, wider[-1]] and len(stored.trials) == 4
    assert sweep(tune=TUNE) == fl.open_sweep(tmp_path).data.loss.tolist()[:2] != tuned


def locking(model, loader, client, lr=0.1):
    assert not LOCK.locked()


@pytest.mark.filterwarnings("ignore:Ours has its own optimiser")
def test_the_user_s_functions_are_exported_by_name_and_doubts_are_shown(tmp_path):
    axes = {"method": {"Ours": functools.partial(locking, lr=0.2)}, "aggregate": [fl.Median]}
    panel = fl.SweepPanel(BASE, axes, 1, tmp_path / "sweep")
    finished(panel)
    assert not panel.runner.doubts
    finished(panel)
    assert "LOCK" in panel.status.value
    code = panel.code().replace("fl.sweep(", "dict(zip('ea', (").replace(", seeds=1)", ")))")
    exec(code, scope := {"locking": locking})
    ours = scope["results"]["a"]["method"]["Ours"]
    assert (ours.func, ours.keywords) == (locking, {"lr": 0.2})
    assert [*scope["results"]["a"]["aggregate"].values()] == [fl.Median]
