"""The lab's face in German: no sentence of it is left out, and it stays German whatever comes after."""

import asyncio

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core import language
from fedlab_widgets.widgets.lab.lab import Lab
from fedlab_widgets.widgets.state.runner import Phase
from tests.widgets.lab.driving import end

pytestmark = pytest.mark.slow


@pytest.fixture
def lab(tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de")
    made = Lab(fl.Experiment(rounds=2), out=tmp_path / "runs", name=str(tmp_path))
    yield made
    end(made)


@pytest.fixture
def left_out(monkeypatch):
    """The sentences that were asked for and are not in the catalogue."""
    known, missed = language._catalogue("de"), set()

    class Watched(dict):
        def get(self, sentence, default=None):
            if sentence not in self:
                missed.add(sentence)
            return super().get(sentence, default)
    monkeypatch.setattr(language, "_catalogue", lambda _: Watched(known))
    return missed


def test_nothing_on_the_face_is_left_out(left_out, lab, tmp_path):
    lab._state.options.seconds = 0
    lab.start()
    asyncio.run(lab.wait(60))
    lab.setup._handle_custom_msg({"op": "load"}, [])
    assert lab.setup.state["controls"]["rounds"]["label"] == "Runden"
    assert left_out - {""} == set()
    assert {phase.value for phase in Phase} <= {*language._file("de")["page"]}


def test_the_language_is_that_of_the_day_the_lab_was_made(lab, monkeypatch):
    monkeypatch.delenv("FEDLAB_LANGUAGE")
    lab.setup._handle_custom_msg({"op": "set", "key": "rounds", "value": "1"}, [])
    assert lab.setup.state["controls"]["rounds"]["label"] == "Runden"
    assert lab.form.sections["Method"].button.description == "Methode: FedAvg; 1 Runde"
