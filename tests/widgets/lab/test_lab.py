"""The lab without a browser: buttons are clicked, widgets are read."""

import asyncio
import html
import re
import time

import ipywidgets
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.lab import Lab
from fedlab_widgets.widgets.state.settings.menu_words import in_menu_words
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS
from tests.small_recipes import light_recipe
from tests.widgets.lab.driving import buttons, click, end, runner

QUICK = fl.Experiment(name="quick", partition=fl.ByGroup(clients=4), net=fl.MLP(hidden=(8,)), rounds=3,
                      local=fl.SGD(batch=1024))


@pytest.fixture
def lab(tmp_path):
    made = Lab(QUICK, out=tmp_path / "runs", name=str(tmp_path))
    made.bar.speed.value = 0.0
    yield made
    end(made)


def until(condition, seconds=120):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it never came"
        time.sleep(0.02)


def _kind(widget) -> str:
    return type(widget).__name__


@pytest.mark.slow
def test_start_draws_and_ends_with_the_groups(lab):
    assert "start" in buttons(lab) and "stop" not in buttons(lab)
    click(lab, "start")
    run = asyncio.run(lab.wait(60))
    assert run.status == "finished" and run is lab.run
    rows = lab.board.table()
    assert [row["round"] for row in rows] == [1, 2, 3]
    assert [row["accuracy"] for row in rows] == pytest.approx(run.history.accuracy.tolist(), abs=1e-6)
    assert "4 clients" in lab.keep.text.value
    lab.pages.chosen = "Fairness"
    assert "Run “quick” on Adult" in lab.groups.children[0].value
    assert "WhatIf" in map(_kind, lab.groups.children)
    until(lambda: "Sex is not given to the model" in lab.groups.children[1].report.children[-1].value)
    assert "start" in buttons(lab) and "stop" not in buttons(lab)


@pytest.mark.slow
def test_the_partition_is_drawn_before_any_training_and_follows_the_form(lab):
    lab.settings()
    lab.pages.chosen = "Clients"
    assert "4 clients hold" in lab.table.table["holds"] and len(lab.table.table["rows"]) == 4
    lab.form.settings.load(lab.experiment.changed(**{"partition.clients": 6}))
    assert "6 clients hold" in lab.table.table["holds"] and len(lab.table.table["rows"]) == 6
    until(lambda: "</b>: at full speed 3 rounds" in lab.drawer.forecast.value)


@pytest.mark.slow
def test_what_goes_wrong_is_said_and_raised_by_wait(lab):
    lab.form.settings.load(lab.experiment.changed(**{"local.lr": 1, "local.weight_decay": 10, "local.steps": 200}))
    click(lab, "start")
    with pytest.raises(RuntimeError, match="local.lr"):
        asyncio.run(lab.wait(60))
    until(lambda: "Learning rate" in lab._problem.value)
    assert "Traceback" not in lab._problem.value


@pytest.mark.slow
def test_what_was_said_of_another_experiment_is_taken_back(lab):
    lab.settings()
    until(lambda: "</b>: at full speed 3 rounds" in lab.drawer.forecast.value)
    lab.code.button.click()
    lab._state.report("of the run before")
    lab.form.settings.load(lab.experiment.changed(rounds=5))
    assert "rounds=5" in lab.code.text.value and "rounds=3" not in lab.code.text.value
    assert "3 rounds" not in lab.drawer.forecast.value and lab._problem.value == ""
    lab.form.settings.load(lab.experiment.changed(rounds=3))   # there and back, before the forecast has settled
    until(lambda: "</b>: at full speed 3 rounds" in lab.drawer.forecast.value)
    lab.code.button.click()
    lab.form.settings.load(lab.experiment.changed(rounds=5))
    assert lab.code.text.value == ""


@pytest.mark.slow
def test_nothing_starts_while_a_field_shows_something_else(lab):
    lab.form.field("rounds").control.value = 0
    for name in ("start", "step"):
        click(lab, name)
        assert lab.run is None and "Nothing was started. Rounds = 0 is not allowed" in lab._problem.value
    lab.form.field("rounds").control.value = 2
    assert lab._problem.value == ""
    click(lab, "start")
    assert len(asyncio.run(lab.wait(60)).history) == 2


@pytest.mark.slow
@pytest.mark.parametrize("partition, why", [(fl.ByGroup(clients=50_000), "exceeds the 32561 training samples"),
                                            (fl.Natural(), "needs data that define their clients")])
def test_a_partition_that_cannot_be_is_said_in_place_of_the_picture(lab, partition, why):
    lab.settings()
    lab.pages.chosen = "Clients"
    lab.form.settings.load(lab.experiment.changed(partition=partition))
    assert why in lab.table.table["said"] and lab.table.table["rows"] == []
    lab.setup.handle({"op": "load"})
    assert why in lab.setup.state["notice"]["reason"]
    assert "the settings are invalid" in lab.drawer.forecast.value
    lab.form.settings.load(QUICK)
    assert lab.table.table["said"] == lab._problem.value == "" and len(lab.table.table["rows"]) == 4


@pytest.mark.slow
def test_a_run_that_never_began_clears_the_board(lab):
    lab.start()
    asyncio.run(lab.wait(60))
    lab.form.settings.load(lab.experiment.changed(partition=fl.Natural(), name="in vain"))
    lab.start()
    with pytest.raises(fl.BadInput, match="needs data that define their clients"):
        asyncio.run(lab.wait(60))
    until(lambda: lab.board._status["state"] == "failed")
    assert lab.board.table() == [] and lab.board._run.title == "in vain"
    assert lab.board.runs()[1].title == "quick"   # still there for the next run to be compared with


@pytest.mark.slow
def test_figures_say_when_they_are_out_of_date(lab):
    lab.start()
    asyncio.run(lab.wait(60))
    until(lambda: lab.board._status["state"] == "done" and len(lab.board._status["headlines"]) == 2)
    assert lab.board._status["old"] == ""
    lab.form.settings.load(lab.experiment.changed(rounds=2))
    until(lambda: lab.board._status["old"] == "Settings changed: press Start.")
    lab.form.settings.load(QUICK)
    until(lambda: lab.board._status["old"] == "")


@pytest.mark.slow
def test_a_recorded_run_is_opened_with_its_settings(lab):
    lab.start()
    first = asyncio.run(lab.wait(60))
    lab.pages.chosen = "Runs"
    assert [row["state"] for row in lab.recorded.table["rows"]] == ["done"]
    lab.form.settings.load(lab.experiment.changed(rounds=2, name="other"))
    lab.start()
    asyncio.run(lab.wait(60))
    until(lambda: len(lab.recorded.table["rows"]) == 2)
    lab.recorded._handle_custom_msg({"op": "open", "id": "1", "key": first.path.name}, [])
    until(lambda: lab.board._run.title == "quick" and len(lab.board.table()) == 3)
    assert lab.experiment == QUICK and lab.run.path == first.path
    lab.recorded._handle_custom_msg({"op": "tick", "id": "2", "key": first.path.name, "on": True}, [])
    lab.recorded._handle_custom_msg({"op": "delete", "id": "3"}, [])
    (lab.out / "2026-01-31T10-00-00-sweep").mkdir()
    assert not first.path.exists() and lab._state.trainer.folder(QUICK).name == "003-quick"   # no number is given twice


def test_a_lesson_shows_what_it_needs(tmp_path):
    lesson = Lab(QUICK, name=str(tmp_path), show=("partition",), fixed={"rounds": 2}, question="Who <loses>?")
    assert lesson.setup.cells == [["partition", "clients", "parameter"]] and not lesson.opened
    assert lesson.experiment.rounds == 2 and list(lesson.form.sections) == ["Partition"]
    assert "Who &lt;loses&gt;?" in lesson.children[0].value and lesson.pages not in lesson.children
    assert Lab(name=str(tmp_path), projector=True)._dom_classes[-1] == "fedlab-projector"


@pytest.mark.slow
def test_models_are_drawn_where_rows_are_points(lab):
    lab.form.settings.load(fl.Experiment(task=fl.Points(rows=100), partition=fl.ByFeature(clients=3), rounds=2))
    lab.start()
    asyncio.run(lab.wait(60))
    until(lambda: lab.border.plane.answers.get("round") == 2)
    assert lab.border in lab.screen.children and "fl-side" in lab.border._dom_classes
    lab.form.settings.load(QUICK)
    lab.start()
    asyncio.run(lab.wait(60))
    until(lambda: "fl-has-side" not in lab.screen._dom_classes and lab.border.layout.display == "none")


@pytest.mark.slow
def test_details_of_a_bug_are_folded_away(lab, monkeypatch):
    def broken(*_):
        raise KeyError("no such file")

    monkeypatch.setattr("fedlab_widgets.widgets.state.runner.folder_for", broken)
    lab.start()
    with pytest.raises(KeyError):
        asyncio.run(lab.wait(60))
    until(lambda: "no such file" in lab._problem.value)
    words, _, details = lab._problem.value.partition("<details>")
    assert "Traceback" not in words and "Traceback" in details


@pytest.mark.slow
def test_clients_are_picked_in_their_table(lab):
    lab.pages.chosen = "Clients"
    lab.table._handle_custom_msg({"op": "part", "client": 1, "on": False}, [])
    assert lab.experiment.schedule.clients == (0, 2, 3)
    lab.table._handle_custom_msg({"op": "liar", "client": 2, "on": True}, [])
    assert lab.experiment.attack == fl.SignFlip(malicious=(2,), scale=10)
    lab.start()
    run = asyncio.run(lab.wait(60))
    assert run.clients.trips.tolist() == [3, 0, 3, 3] and run.clients.liar.tolist() == [False, False, True, False]
    until(lambda: lab.table.table["read"])
    accuracy = {row[0]: row[5] for row in lab.table.table["rows"]}
    assert [accuracy[i] for i in range(4)] == pytest.approx(run.clients.accuracy.tolist(), abs=1e-4)


def test_the_code_of_the_form_makes_the_same_experiment(lab):
    show = lab.code
    show.button.click()
    source = html.unescape(re.search("<pre[^>]*>(.*)</pre>", show.text.value, re.S)[1])
    names: dict = {}
    exec(source.partition("run = fl.run(")[0], names)
    assert names["experiment"] == lab.experiment and source.endswith("run = fl.run(experiment)\n")
    show.button.click()
    assert not show.text.value


@pytest.mark.slow
def test_what_a_run_warns_of_is_said_once(lab):
    lab.form.settings.load(light_recipe("dp-fedavg").changed(**{"task": fl.Digits(), "partition": fl.IID(clients=5),
                                                      "rounds": 3, "privatise.delta": 0.5,
                                                      "privatise.noise_multiplier": 1.0}))
    lab.start()
    run = asyncio.run(lab.wait(60))
    assert "δ = 0.5" in lab._warned.value
    texts = {e.text for e in run.events if type(e).__name__ == "Warned"}
    lab.pages.chosen = "Privacy"
    shown = lab._warned.value + lab.pages.made["Privacy"].value
    assert texts and all(shown.count(html.escape(in_menu_words(text, run.experiment))) == 1 for text in texts)
    until(lambda: not lab.bar.clear.disabled)
    lab.bar.clear.click()
    asyncio.run(lab.wait(60))
    assert not lab._warned.value and lab.board.table() == [] and lab.run is None


def test_the_audit_is_a_page_that_needs_no_run(lab):
    lab.pages.chosen = "Audit"
    assert _kind(lab.pages.children[-1]) == "AuditTab" and lab.run is None


@pytest.mark.slow
def test_a_cell_run_again_attaches_to_the_run_at_work(lab):
    lab.bar.speed.value = 30.0
    click(lab, "start")
    until(lambda: len(runner(lab).events) >= 3)
    again = Lab(out=lab.out, name=lab.name)
    try:
        assert runner(again) is runner(lab)
        until(lambda: again.board.table())
    finally:
        end(again)


@pytest.mark.slow
@pytest.mark.parametrize("quick", STARTS, ids=lambda q: q.title)
def test_one_click_starts_are_valid(quick):
    assert quick.point and quick.experiment.forecast().seconds < 20


@pytest.mark.slow
def test_a_picture_that_fails_is_said_and_the_run_goes_on(lab, monkeypatch):
    def broken(*_):
        raise KeyError("no such curve")

    monkeypatch.setattr("fedlab_widgets.widgets.lab.plotted_run.PlottedRun.add", broken)
    click(lab, "start")
    assert asyncio.run(lab.wait(60)).status == "finished"
    until(lambda: "no such curve" in lab._problem.value)


@pytest.mark.slow
def test_a_lab_opens_without_recipes_and_without_what_draws_finished_runs(python):
    """They take a second and ninety megabytes."""
    heavy = "[m for m in ('pandas', 'plotly', 'scipy', 'fedlab_widgets.experiments.recipes') if m in sys.modules]"
    assert python(f"import sys, fedlab_widgets as fl; fl.Lab(); print({heavy})") == "[]\n"


@pytest.mark.slow
def test_no_widget_is_left_behind_when_the_cell_runs_again(tmp_path):
    there = getattr(ipywidgets.widgets.widget, "_instances", None) or ipywidgets.Widget.widgets
    before = set(there)
    lab = Lab(QUICK, tmp_path, name="used")
    lab.settings()
    lab.form.fields()
    for method in ("dp-fedavg", "fairfed", "scaffold", "fedavg"):
        lab.form.settings.choose_method(method)
    lab.form.field("rounds").control.value = 0
    lab.form.settings.load(QUICK)
    for title in lab.pages.makers:
        lab.pages.chosen = title
    lab.bar.speed.value = 0.0
    for _ in range(2):
        lab.start()
        asyncio.run(lab.wait(60))
    lab.view("stage"), lab.control("local.lr")
    used = set(there) - before
    Lab(name="used")
    assert len(used) > 400 and [type(there[key]).__name__ for key in used & set(there)] == []
    assert lab.run.status == "finished" and lab.experiment == QUICK
