"""The five tabs beneath the plots, the pages inside them, and the notes that belong to the Privacy page."""

import asyncio
from html import escape

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.runs.notices import Notices

pytestmark = pytest.mark.slow
QUICK = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=2)
FIVE = ["Clients", "Fairness", "Privacy", "Compare", "Export"]


@pytest.fixture
def lab(tmp_path):
    made = fl.Lab(QUICK, out=tmp_path, name=str(tmp_path))
    yield made
    made.retire()


def tabs(lab):
    return [title for _, title in lab.pages.titles.options]


def train(lab, e):
    lab.bar.speed.value = 0.0
    lab.form.settings.load(e)
    lab.start()
    return asyncio.run(lab.wait(120))


def test_every_page_opens_by_its_own_name_inside_its_tab(lab):
    assert tabs(lab) == FIVE
    for title, tab in [("Runs", "Compare"), ("Audit", "Fairness"),
                       ("Fairness", "Fairness"), ("Method state", "Method state"), ("Export", "Export")]:
        lab.pages.chosen = title
        assert (lab.pages.chosen, lab.pages.titles.value) == (title, tab)
        assert lab.pages.children[-1] is lab.pages.made[title]
    lab.pages.chosen = ""
    assert tabs(lab) == FIVE and lab.pages.children == (lab.pages.titles,)


def test_a_tab_returns_to_the_page_that_was_open_in_it(lab):
    pages = lab.pages
    pages.chosen = "Fairness"
    assert "Audit" not in pages.made
    pages.children[1].value = "Audit"
    pages.titles.value = "Export"
    pages.titles.value = "Fairness"
    assert pages.chosen == "Audit"


def test_runs_made_elsewhere_are_listed_when_the_page_is_opened_again(lab):
    lab.pages.chosen = "Runs"
    lab.pages.chosen = "Export"
    fl.run(QUICK, out=lab.out / "elsewhere", progress=False)
    lab.pages.chosen = "Compare"
    assert len(lab.recorded.table["rows"]) == 1


def test_method_state_is_listed_while_the_run_has_any(lab):
    lab.pages.chosen = "Export"
    assert train(lab, QUICK.changed(aggregate=fl.Reputation(reward=False))).views
    assert tabs(lab) == [*FIVE, "Method state"] and lab.pages.chosen == lab.pages.titles.value == "Export"
    train(lab, QUICK)
    assert tabs(lab) == FIVE


@pytest.mark.parametrize("privatise", [fl.CentralDP(), fl.AdaptiveClip(), fl.LocalDP()], ids=lambda part: part.name)
def test_standing_notes_are_on_the_privacy_page_and_not_under_the_plots(lab, privatise):
    lab.pages.chosen = "Privacy"
    run = train(lab, QUICK.changed(privatise=privatise, aggregate=fl.recipe("dp-fedavg").aggregate))
    notes = [event.text for event in run.events if isinstance(event, Warned)]
    assert len(notes) >= 2 and Notices(run.events).privacy_notes == notes
    assert lab._warned.value == "" and all(escape(note) in lab.pages.made["Privacy"].value for note in notes)


def test_a_lab_without_pages_keeps_the_notes_under_the_plots(tmp_path):
    lab = fl.Lab(out=tmp_path, name=str(tmp_path), projector=True)
    notes = Notices(train(lab, QUICK.changed(privatise=fl.LocalDP())).events).privacy_notes
    assert notes and all(escape(note) in lab._warned.value for note in notes)
    lab.retire()
