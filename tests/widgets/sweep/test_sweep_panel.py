"""The sweep as a panel, without a browser and with real runs: what fills in, what Stop keeps, what is said."""

import math
import re
import threading
import time
from html import unescape

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep import Grid, Sweep
from fedlab_widgets.widgets.state.runner import Phase
from fedlab_widgets.widgets.state.sweep_runner import SweepRunner
from fedlab_widgets.widgets.sweep.sweep_grid import table_html
from fedlab_widgets.widgets.sweep.sweep_panel import TICK, SweepPanel

pytestmark = pytest.mark.slow
BASE = fl.Experiment(name="swept", task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=2,
                     evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
CHANGES = {"attack": {"none": None, "sign flip": fl.SignFlip(malicious=(0,), scale=8)},
           "aggregate": [fl.Mean(), fl.Median()]}


def cell(html: str, at: str) -> str:
    """The classes and the text of a cell."""
    return " | ".join(re.search(f'<td class="([^"]*)" data-at="{at}">(.*?)</td>', html).groups())


def words(html: str) -> str:
    return re.sub(r"\s+", " ", re.sub("<[^>]+>", " ", html))


@pytest.fixture(scope="module")
def panel(tmp_path_factory):
    made = SweepPanel(BASE, CHANGES, seeds=2, out=tmp_path_factory.mktemp("sweep") / "runs")
    made.start()
    made.wait(60)
    return made


# --- the table ------------------------------------------------------------------------------------------------------

AXES = {"attack": ("none", "lie"), "rule": ("mean", "median")}
RUNS = pd.DataFrame([("none", "mean", 0, "finished", 0.9), ("none", "mean", 1, "finished", 0.8),
                     ("lie", "mean", 0, "finished", 0.2), ("none", "median", 0, "failed", math.nan)],
                    columns=["attack", "rule", "seed", "status", "accuracy"])


def test_cells_by_hand():
    html = table_html(Sweep(BASE, AXES, (0, 1), RUNS.assign(round=2), None).summary(), running=("lie", "median"))
    # 0.9 and 0.8: mean 0.85, deviation 0.1 / sqrt 2 = 0.0707.
    assert [cell(html, at) for at in ("0,0", "1,0", "0,1", "1,1")] == [
        " | 85.0 ± 7.1", " | 20.0 (n = 1)", " | 1 failed", "running pending | training …"]


def test_a_table_of_nothing_yet_whose_names_are_no_markup():
    html = table_html(Sweep(BASE, {"a": ("<b>", "x"), "b": ("<i>",)}, (0,), pd.DataFrame(), None).summary())
    assert html.count(">pending<") == 2 and "&lt;b&gt;" in html and "<b>" not in html and "<i>" not in html


# --- the panel ------------------------------------------------------------------------------------------------------

def test_the_map_holds_what_the_runs_came_to(panel):
    table = panel.sweep.table().set_index(["attack", "aggregate"])
    for at, names in (("0,0", ("none", "mean")), ("1,0", ("sign flip", "mean")), ("1,1", ("sign flip", "median"))):
        assert f"| {100 * table['mean'][names]:.1f} ±" in cell(panel.table.html, at)
        assert f">{100 * table['mean'][names]:.1f}</text>" in panel.plot.value
    assert panel.runner.phase is Phase.DONE and "8 of 8 runs" in panel.bar.value and "All runs have ended" in (
        panel.status.value)
    assert panel.buttons["start"].disabled and panel.buttons["stop"].disabled
    assert "Test accuracy (%) after 2 rounds" in panel.table.html


def test_beneath_the_map_stands_what_all_runs_share(panel):
    assert re.search(r"Digits.*Logistic regression.*IID \(clients 4\).*Sign flipping \(.* 8\)\.", panel.picture())


def test_export_writes_the_table_the_figure_and_the_runs(panel):
    assert not panel.export.button.disabled and "the negated update" in panel.export.methods.value
    panel.export.save()
    (saved,) = panel.grid.path.glob("figures/accuracy_by_attack_and_aggregate.*.csv")
    kept, table = pd.read_csv(saved), panel.sweep.table()
    assert kept["mean"].tolist() == pytest.approx(table["mean"].tolist()) and len(kept) == 4
    assert {f.suffix for f in saved.parent.glob("accuracy_by*")} - {".html", ".pdf"} == {".csv", ".tex"}
    assert len(pd.read_csv(saved.with_name("runs.csv"))) == 8 and panel.export.status.value.count(' download="') >= 3


def test_the_buttons_replace_no_earlier_export(panel):
    panel.export.save()
    edited = [panel.export.save_page(), *panel.grid.path.glob("figures*/*")]
    for file in edited:
        file.write_text("edited")
    panel.export.save()
    assert panel.export.save_page().name == "sweep-2.html" and {file.read_text() for file in edited} == {"edited"}


def test_a_chosen_cell_tells_its_runs_and_its_code_opens_one(panel):
    panel.table.chosen = "1,0"
    data = panel.sweep.data.query("attack == 'sign flip' and aggregate == 'mean'")
    for seed, accuracy in zip(data.seed, data.accuracy, strict=True):
        assert f"seed {seed}: {100 * accuracy:.1f}" in panel.told.value
    code = words(panel.told.value).replace("&#x27;", "'").replace("&quot;", '"')
    run = eval(re.search(r"run = (fl\.open_run\('.*?'\))", code)[1], {"fl": fl})
    assert run.experiment.attack.name == "sign_flip" and run.experiment.aggregate.name == "mean"


def test_every_metric_can_be_shown_in_every_plot(panel):
    before, offered = panel.table.html, dict(panel.metric.options)
    assert {"Test loss", "Worst client accuracy", "Communication (MB)"} <= offered.keys()
    assert not {"attack_success", "epsilon", "seed", "round"} & {*offered.values()}
    for kind in ("lines", "curves", "heatmap"):
        panel.kind.value = kind
        for label, name in offered.items():
            panel.metric.value = name
            assert label in unescape(panel.table.html) and "<svg" in panel.plot.value and "nan" not in panel.plot.value
    panel.metric.value = "accuracy"
    assert panel.table.html == before


def test_every_control_is_explained(panel, unexplained):
    assert unexplained(panel) == []


def test_the_picture_needs_no_kernel(panel):
    assert "8 of 8 runs" in panel.picture() and "<script" not in panel.picture()
    assert panel.table.html in panel.picture() and panel.plot.value in panel.picture()


def test_the_same_folder_again_shows_what_is_there_and_trains_nothing(panel):
    made = {p: p.stat().st_mtime_ns for p in panel.grid.path.rglob("*")}
    again = SweepPanel(BASE, CHANGES, seeds=2, out=panel.grid.path)
    again.wait(30)
    assert again.runner.phase is Phase.DONE and again.table.html == panel.table.html
    assert {p: p.stat().st_mtime_ns for p in again.grid.path.rglob("*")} == made
    wider = SweepPanel(BASE, CHANGES, seeds=3, out=panel.grid.path)
    wider.wait(30)
    assert "8 of 12 runs" in wider.bar.value and wider.buttons["start"].description == "Resume"


def test_stop_keeps_what_is_done_and_go_on_ends_in_the_same_bits(tmp_path):
    slow = BASE.changed(**{"rounds": 30, "evaluate.every": 30})
    made = SweepPanel(slow, CHANGES, seeds=1, out=tmp_path / "cut")
    made.start()
    while not (made.runner.now and made.runner.now[1] >= 3 and made.runner.rows):
        assert made.runner.thread.is_alive()
        time.sleep(0.001)
    assert made.runner.left > 0
    made.stop()
    done = dict(made.runner.rows)
    made.runner.join(30)
    assert made.runner.phase is Phase.STOPPED and len(done) <= len(made.runner.rows) < 4
    half = next(made.grid.folder(*job) for job in made.grid.runs if job not in made.runner.rows)
    assert fl.open_run(half).status == "stopped" and len(fl.open_run(half).history) < 30
    deadline = time.monotonic() + 10
    while "Stopped." not in made.status.value:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert made.buttons["start"].description == "Resume" and not made.buttons["start"].disabled
    later = SweepPanel(slow, CHANGES, seeds=1, out=tmp_path / "cut")   # the cell, run again
    later.start()
    later.wait(60)
    e = fl.open_run(half).experiment
    assert fl.open_run(half).history.accuracy.iloc[-1] == fl.run(e, tmp_path / "whole", progress=False).history[
        "accuracy"].iloc[-1]


def test_a_second_panel_of_the_folder_stops_the_first_and_waits_for_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    slow = BASE.changed(rounds=500)
    first = SweepPanel(slow, CHANGES, seeds=1)
    first.start()
    while not (first.runner.now and first.runner.now[1]):   # its folder is there
        time.sleep(0.001)
    second = SweepPanel(slow, CHANGES, seeds=1)   # no `out`: the folder of the first, as long as this kernel lives
    assert second.grid.path == first.grid.path
    second.runner.join(30)   # it has only looked
    assert first.runner.phase is Phase.STOPPED and second.runner.phase is Phase.IDLE
    other = SweepPanel(BASE.changed(rounds=3), CHANGES, seeds=1)
    assert other.grid.path != first.grid.path


@pytest.mark.release
def test_at_most_ten_messages_a_second(tmp_path):
    made = SweepPanel(BASE.changed(rounds=8), CHANGES, seeds=4, out=tmp_path / "told")
    made.table.chosen, sent = "1,1", []
    for widget in (made.table, made.plot, made.bar, made.status, made.told):
        widget.observe(lambda change: sent.append(time.monotonic()), list(widget.keys))
    made.start()
    made.wait(60)
    last = [sum(t - 1 < other <= t for other in sent) for t in sent]
    assert sent and max(last) <= 10 and TICK >= 0.4


def test_a_failed_run_is_told_in_words_and_the_others_go_on(tmp_path):
    # A step of 100 with a decay of 10 makes weights 999 times as long: beyond float32 after 13 steps.
    made = SweepPanel(BASE.changed(**{"local.weight_decay": 10.0}), {"local.lr": [0.1, 100.0],
                                                                     "aggregate": [fl.Mean(), fl.Median()]},
                      seeds=1, out=tmp_path / "bad")
    made.start()
    made.wait(30)
    assert cell(made.table.html, "1,0") == " | 1 failed"
    assert "1 failed; select a cell" in made.status.value   # the median just stays a number
    made.table.chosen = "1,0"
    assert "seed 0 failed: Training diverged in round 2" in made.told.value
    assert "Traceback" not in made.told.value


def test_a_part_that_raises_fails_its_own_runs_only(tmp_path):
    @fl.part
    class Breaks(fl.Aggregate):
        """Raises."""

        def fold(self, total, rows, weights):
            raise ArithmeticError("no such sum")

    made = SweepPanel(BASE, {"aggregate": [fl.Mean(), Breaks()], "local.lr": [0.1, 0.2]}, seeds=1,
                      out=tmp_path / "breaks")
    made.start()
    made.wait(30)
    assert made.runner.phase is Phase.DONE and made.sweep.data.status.tolist() == ["finished"] * 2 + ["failed"] * 2
    assert "no such sum" in made.runs(("breaks", "0.1"))


def test_what_stops_the_sweep_is_said(tmp_path):
    fl.run(BASE, tmp_path / "other" / "none" / "mean" / "seed-0", progress=False)
    made = SweepPanel(BASE.changed(rounds=3), CHANGES, seeds=1, out=tmp_path / "other")
    with pytest.raises(RuntimeError, match="contains a different experiment"):
        made.wait(30)
    deadline = time.monotonic() + 10
    while "role=alert" not in made.status.value:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert "contains a different experiment" in made.status.value and "Traceback" not in made.status.value


def test_a_backdoor_brings_its_reading(tmp_path):
    made = SweepPanel(BASE, {"attack": {"none": None, "door": fl.Backdoor(target=7, malicious=(0,))},
                             "aggregate": [fl.Mean()]}, seeds=1, out=tmp_path / "door")
    made.start()
    data = made.wait(30).data
    run = fl.open_run(tmp_path / "door" / data.folder[1])
    assert data.attack_success[1] == fl.attack_success(run).rate
    assert made.metric.value == "attack_success"   # the backdoor's headline
    assert f"| {100 * data.attack_success[1]:.1f}" in cell(made.table.html, "1,0")
    assert "Strong colour is high" in made.plot.value


@pytest.mark.parametrize("changes, said", [
    ({"seed": [1, 2], "aggregate": [fl.Mean()]}, "seed cannot be an axis"),
    ({"attack": {"one": fl.SignFlip(malicious=(4,))}, "aggregate": [fl.Mean()]}, "one with mean: attack.malicious = 4"),
])
def test_what_cannot_be_drawn_is_refused(tmp_path, changes, said):
    with pytest.raises(fl.BadInput, match=said):
        SweepPanel(BASE, changes, seeds=1, out=tmp_path / "none")


def test_nothing_to_read_yet(tmp_path):
    made = SweepPanel(BASE, CHANGES, seeds=1, out=tmp_path / "none")
    assert "Press Start: 4 runs" in made.status.value and made.picture() == "" and not (tmp_path / "none").exists()
    with pytest.raises(fl.BadInput, match="no run has finished yet"):
        _ = made.sweep
    made.stop()   # nothing to stop
    assert made.runner.phase is Phase.IDLE


def test_start_while_it_looks_trains_when_it_has_looked(panel):
    grid, gate = Grid.of(BASE, CHANGES, 3, panel.grid.path), threading.Event()

    class Held:
        join = staticmethod(gate.wait)

    runner = SweepRunner(grid, after=Held())
    assert runner.look() and runner.start() and not runner.start()
    runner.stop()
    gate.set()
    runner.join(30)
    assert runner.phase is Phase.STOPPED and not runner.rows
