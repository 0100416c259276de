"""The panel of the curious server without a browser: its pictures, and ticks that follow the experiment."""

from functools import cache

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.lab import Lab
from fedlab_widgets.widgets.lab.server_view import DEFENCES, ServerView
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS

pytestmark = pytest.mark.slow

START = next(quick.experiment for quick in STARTS if quick.experiment.probe)


@pytest.fixture
def panel():
    """The panel of an experiment that the test may change; `started` is what a tick asks for."""
    def start(changes):
        made.started = made.experiment.changed(**changes)

    made = ServerView(lambda: made.experiment, start)
    made.experiment, made.started = START.changed(rounds=2), None
    return made


@cache
def events_of(e):
    return [*fl.stream(e)]


def heard(panel, e):
    panel.experiment = e
    for event in events_of(e):
        panel.hear(event)
    assert panel.flush() and not panel.flush()
    return panel.pictures.value


def test_pictures_stand_beside_each_other_with_how_alike_they_are(panel):
    shown = heard(panel, panel.experiment)
    assert shown.count("<img") == 4 and shown.count("<td>60") == 2 and panel.layout.display is None
    assert [tick.value for tick in panel.ticks] == [False] * 4


@pytest.mark.parametrize("number", range(len(DEFENCES)), ids=[d.name for d in DEFENCES])
def test_a_tick_starts_a_run_with_the_defence_and_takes_it_back(panel, number):
    heard(panel, panel.experiment)
    panel.ticks[number].value = True
    with_it = panel.started
    assert with_it != panel.experiment and DEFENCES[number].there(with_it)
    assert "<td>60" not in heard(panel, with_it)
    assert [tick.value for tick in panel.ticks] == [i == number for i in range(4)]
    panel.ticks[number].value = False
    assert panel.started == START.changed(rounds=2)


def test_rows_of_a_table_are_told_in_words(panel):
    shown = heard(panel, panel.experiment.changed(task="adult", partition=fl.IID(clients=3)))
    assert "occupation: " in shown and "reconstruction" in shown


def test_without_a_probe_it_is_hidden(panel):
    heard(panel, panel.experiment.changed(probe=()))
    assert panel.layout.display == "none"


def test_a_defence_that_does_not_fit_is_said_and_not_ticked(tmp_path):
    lab = Lab(START.changed(aggregate="median"), out=tmp_path, name="refused")
    lab.server_view.ticks[-1].value = True
    assert "needs individual updates" in lab._problem.value and not lab.server_view.ticks[-1].value
    assert lab.run is None and lab.experiment.encode == fl.Uncompressed()
    lab.retire()
