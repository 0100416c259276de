"""The state needs no widget, and whatever the user does, all views describe its one selection."""

import asyncio
import json
import random
import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.privacy.privacy_report import privacy_report
from fedlab_widgets.widgets.state.lab_state import LabState
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings
from tests.widgets.lab.driving import click, end

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
START = fl.Experiment(task=fl.Points(rows=120), partition=fl.IID(clients=3), net=fl.Logistic(), rounds=3)
CHOICES = [
    ("epsilon", 1),
    ("epsilon", 3),
    ("privatise", ""),
    ("aggregate", "median"),
    ("clients", 4),
    ("local.lr", 0.3),
]
WITHOUT_WIDGETS = """
import sys, tempfile, time
import fedlab_widgets as fl
from fedlab_widgets.widgets.state import actions, session
from fedlab_widgets.widgets.state.lab_state import LabState
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings import conflicts
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.settings import Settings
from fedlab_widgets.widgets.state.curves.actions import vary

with tempfile.TemporaryDirectory() as out:
    state = LabState(Settings(fl.Experiment(task=fl.Points(rows=100), rounds=1)), RunOptions(), out)
    state.options.seconds = 0
    choose(state.settings, "clients", 3)
    for begin in (lambda: actions.press(state, "start"), lambda: vary(state, "local.lr", [0.2], 1)):
        begin()
        while state.is_busy:
            time.sleep(0.02)
            state.advance()
    print(state.run.experiment.local.lr, len(state.history.runs), {"ipywidgets", "anywidget"} & {*sys.modules})
"""


def test_the_state_trains_without_importing_a_widget(python):
    assert python(WITHOUT_WIDGETS) == "0.2 1 set()\n"


@pytest.mark.parametrize("kind", ["finished", "failed", "refused branch"])
def test_a_run_that_ends_before_the_state_sees_it_is_reported(tmp_path, kind):
    settings = Settings(START.changed(net=fl.MLP(hidden=(4,))))
    state = LabState(settings, RunOptions(), tmp_path)
    state.options.seconds = 0

    def train_at_once(begin, *arguments):
        with state.changing():
            begin(*arguments)
            entry = state.trainer.current
            entry.runner.join()
        return entry

    first = train_at_once(state.trainer.start, settings.experiment, settings.choices)
    if kind == "refused branch":
        e = settings.experiment.changed(distribute=fl.LocalLayers(layers=("1.*",)))
        train_at_once(state.trainer.branch, first, 1, e, settings.choices, "branch", False)
        assert state.selection is first and isinstance(state.error, fl.BadInput) and state.rewound == 1
        return
    e = settings.experiment.changed(partition=fl.IID(clients=4 if kind == "finished" else 100_000))
    second = train_at_once(state.trainer.start, e, settings.choices)
    assert state.selection is second and state.run is second.run
    assert bool(state.trouble.text) == (kind == "failed")


def act(lab, draw):
    """Do one random thing, as the page or a program would, and return its description."""
    state = lab._state
    runs, curves = state.history.runs, state.selected_curves
    run = draw.choice(runs).place if runs else 0
    key, value = draw.choice(CHOICES)
    point = {"curve": 0, "value": draw.choice([*curves.axis.values]) if curves else ""}
    messages = [
        (lab.setup, {"op": "set", "key": key, "value": value}),
        (lab.setup, {"op": "act", "label": "Undo"}),
        *[(lab.board, {"op": "press", "value": "start"})] * 2,
        (lab.board, {"op": "press", "value": "branch"}),
        (lab.board, {"op": "role", "client": 1, "role": draw.choice(["excluded", "included"])}),
        (lab.board, {"op": draw.choice(["select", "select", "remove"]), "run": run}),
        (lab.board, {"op": "curves", "action": draw.choice(["at", "open", "close"]), **point}),
        (lab.board, {"op": "curves", "action": "show", "value": 0}),
    ]
    kind = draw.randrange(len(messages) + 3)
    if kind < len(messages):
        widget, message = messages[kind]
        widget._handle_custom_msg(message, [])
        return message
    if kind == len(messages):
        lab.experiment = lab.experiment.changed(seed=draw.randrange(2))
        return "assign"
    if kind == len(messages) + 1 or len(state.history.variations) > 1:
        lab.round = draw.choice([1, None])
        return "rewind"
    if not (curves and len(curves.sweeps) > 1):
        lab.vary("epsilon", [2, 8], seeds=1)
    return "vary"


def on_screen(lab):
    """The experiment and run folder that the board shows; no folder if its stage shows untrained settings."""
    board = lab.board
    if board.edited or not (board.curves or board.runs()[0].rows):
        return lab.experiment, None
    if not board.curves:
        return board.runs()[0].made, board.runs()[0].path
    sweep = [*lab.sweeps.values()][-1]
    (folder,) = sweep.data.folder[sweep.data["ε"] == board.curves["at"]]
    return fl.open_run(sweep.path / folder).experiment, (sweep.path / folder).resolve()


def check_pages(lab, e, folder):
    lab.pages.chosen = "Export"
    assert (lab.keep in lab.pages.made["Export"].children) == (folder is not None)
    if folder:
        assert lab.keep.model.run.path.resolve() == lab.run.path.resolve() == folder
    lab.pages.chosen = "Privacy"
    report = privacy_report(e, fl.open_run(folder).events if folder else ())
    shown, expected = (
        re.findall(r"<table.*</table>", text, re.S) for text in (lab.pages.made["Privacy"].value, report._repr_html_())
    )
    assert shown == expected != [] and ("No privacy mechanism" in lab.pages.made["Privacy"].value) != e.is_private


def check_code(lab, e, folder, monkeypatch):
    """Run the code with stand-ins that train nothing, and note the experiments that it would train."""
    trained = []

    class Noted:
        def __init__(self, experiment, *_, **__):
            trained.append(experiment)

        def branch(self, round, **changes):
            return Noted(trained[-1].changed(**changes))

    def sweep(experiment, axes, **_):
        (values,) = axes.values()
        trained.append(experiment.changed(**values[lab.board.curves["at"]]))

    with monkeypatch.context() as patch:
        patch.setattr(fl, "run", Noted)
        patch.setattr(fl, "sweep", sweep)
        patch.setattr(fl, "plot_sweeps", lambda *_, **__: None)
        exec(lab.code.source(), {})
    if lab.board.round is None or lab.board.edited:
        assert json.loads(trained[-1].changed(name=e.name).to_json()) == json.loads(e.to_json())


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(2, 14))])
def test_the_screen_the_pages_and_the_code_describe_the_same_run(tmp_path, monkeypatch, seed):
    lab, draw, done = fl.Lab(START, tmp_path, name=str(tmp_path)), random.Random(seed), []
    lab.bar.speed.value = 0.0
    lab.setup.handle({"op": "load"})
    click(lab, "start")
    try:
        for _ in range(25):
            asyncio.run(lab.wait(120))
            print(done[-1:], lab._problem.value)
            assert "Traceback" not in lab._problem.value
            e, folder = on_screen(lab)
            check_pages(lab, e, folder)
            check_code(lab, e, folder, monkeypatch)
            done.append(act(lab, draw))
    finally:
        end(lab)
