"""A paper's name in the search box leads to its demonstration, or to its notebook."""

import asyncio
import threading

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.demonstrations.book import demonstration_of
from fedlab_widgets.experiments.demonstrations.papers import papers
from fedlab_widgets.experiments.demonstrations.results import result_of
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.widgets.state import demonstrating

pytestmark = pytest.mark.slow


@pytest.fixture
def started(monkeypatch):
    """The examples that the lab would have trained, and an event that is set with each."""
    examples, event = [], threading.Event()
    monkeypatch.setattr(demonstrating, "run_example", lambda _, example: (examples.append(example), event.set()))
    return examples, event


def offer_for(s, name):
    s.lab.form.settings.load(fl.Experiment())
    s.lab.wish_line.submit(name)
    s.lab.setup.draw()
    return s.notice["offer"]


def test_one_click_trains_a_paper_beside_its_rival_with_the_claim_and_the_result(screen):
    s, wanted = screen(), demonstration_of(BOOK["rffl"])
    s.lab.bar.speed.value = 0.0
    s.send(op="act", label=offer_for(s, "RFFL"))
    run = asyncio.run(s.lab.wait(120))
    assert [run.experiment, s.lab._state.selected_run.baseline.experiment] == wanted.runs
    assert s.lab._state.selected_run.name == "RFFL"
    _, own, rival = result_of(wanted).figures[0]
    assert all(text in s.lab._point.value for text in (wanted.claim, own, rival)) and not s.notice["offer"]
    assert s.lab.board.controls["metric"] == "attacker_accuracy"
    plotted = s.lab.board.runs()
    shown = [each.rows[wanted.experiment.rounds]["headline"] for each in plotted]
    assert shown[0] == run.clients.query("liar").accuracy.mean() < 0.4 < 0.8 < shown[1]
    assert s.lab.board._status["headlines"][0][1] == f"{shown[0]:.1%}"
    names = {}
    exec(s.lab._state.code().split("fl.difference")[0].replace("run = fl.run", ""), names)
    assert [names["experiment"], names["baseline"]] == wanted.runs
    s.lab.wish_line.submit("private bandits")  # which waits, since it does not fit these settings
    s.lab.setup.draw()
    assert s.notice["offer"]


@pytest.mark.release
def test_every_paper_with_a_recipe_is_offered_even_if_it_conflicts_with_the_settings(screen, started, monkeypatch):
    monkeypatch.setattr(fl.FashionMNIST, "available", True)
    s = screen()
    for paper in (paper for paper in papers().values() if paper.recipe):
        s.send(op="act", label=offer_for(s, paper.name))
        assert started[0][-1].title == paper.recipe and "fl-search-wrong" not in s.lab.wish_line.said


def test_a_download_and_a_long_wait_are_stated_first(screen, started, monkeypatch, tmp_path):
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    downloads = []
    monkeypatch.setattr(fl.FashionMNIST, "download", lambda task, progress: downloads.append(task))
    s = screen()
    assert "min" in offer_for(s, "DP-OPT") and "MB" in (offer := offer_for(s, "FedCAC")) and not downloads
    s.send(op="act", label=offer)
    examples, event = started
    assert event.wait(60) and downloads == [examples[0].experiment.task]


def test_a_paper_of_the_gallery_links_to_its_notebook_and_changes_nothing(screen, monkeypatch, tmp_path):
    s, paper = screen(), papers()["PortaSpeech"]
    monkeypatch.chdir(tmp_path)
    s.lab.wish_line.submit("PortaSpeech")
    assert paper.notebook in s.lab.wish_line.said and "href" not in s.lab.wish_line.said
    (tmp_path / "gallery").mkdir()
    (tmp_path / "gallery" / paper.notebook).touch()
    s.lab.wish_line.submit("PortaSpeech")
    assert f'href="gallery/{paper.notebook}"' in s.lab.wish_line.said and paper.result in s.lab.wish_line.said
    assert s.lab.experiment == fl.Experiment()
