"""Requests in the lab: they set the form and start nothing."""

import asyncio
import json
import re
from pathlib import Path

import pytest

import fedlab_widgets as fl
from tests.widgets.lab.driving import end

pytestmark = pytest.mark.slow

TINY = fl.Experiment(task=fl.Points(rows=100), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1,
                     local=fl.SGD(lr=1e-5, epochs=1, batch=8))


@pytest.fixture
def lab(monkeypatch, tmp_path):
    monkeypatch.delenv("FEDLAB_LLM", raising=False)
    made = fl.Lab(TINY, tmp_path, name="wishes", fixed={"local.epochs": 1})
    yield made
    end(made)


def test_a_wish_is_set_told_and_undone(lab):
    lab.wish_line.ask("four banks, add coffee")
    assert lab.experiment.partition.clients == 4 and lab.run is None
    assert "2 → <b>4</b>" in lab.wish_line.said and "Not understood: coffee" in lab.wish_line.said
    lab.wish_line.undo()
    assert (lab.experiment, lab.wish_line.said, lab.wish_line.undoable) == (TINY, "", False)


@pytest.mark.parametrize(("text", "said"), [("3 banks, 0 rounds", "rounds = 0"), ("3 epochs", "fixed: Local epochs"),
                                            ("500 banks", "training samples"), ("3 banks", "in progress")])
def test_a_refused_wish_changes_nothing(lab, text, said):
    if said == "in progress":
        lab.bar.speed.value = 30.0
        lab.start()
    lab.wish_line.ask(text)
    assert lab.experiment == TINY and said in lab.wish_line.said


@pytest.mark.release
def test_the_request_of_the_tour_gives_the_baseline_that_it_promises(tmp_path):
    tour = json.loads((Path(__file__).parents[3] / "notebooks/tutorials/1_tour_of_the_lab.ipynb").read_text("utf-8"))
    request, = re.findall(r"[Tt]ype `(.+?)` into the search box", "".join("".join(c["source"]) for c in tour["cells"]))
    lab = fl.Lab(fl.Experiment(partition=fl.IID(), fairness=["reweigh"], rounds=2), tmp_path, name="wishes")
    lab.bar.speed.value = 0.0
    lab.wish_line.submit(request)
    lab.start()
    run = asyncio.run(lab.wait(120))
    assert run.experiment.is_private and run.experiment.fairness == ()
    baseline = lab.board.runs()[1].made
    assert not baseline.is_private
    assert baseline.changed(local=run.experiment.local, name=run.experiment.name) == run.experiment
    lab.retire()
