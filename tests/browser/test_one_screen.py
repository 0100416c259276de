"""Beside JupyterLab's file browser, the settings, the stage, Start, the tiles and the picture fit on one screen."""

import re

import pytest

from .page import OUT_OF_SIGHT
from .test_axe import NAMELESS, serious

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=3), out='runs-screen')\nlab"]
SIZES = [(1366, 768), (1280, 720), (1200, 800)]
TOO_WIDE = "() => { const lab = document.querySelector('.fedlab-lab'); return lab.scrollWidth - lab.clientWidth; }"
SCROLL = "y => { document.querySelector('.jp-WindowedPanel-outer').scrollTop = y; }"
TOP = "document.querySelector('.jp-WindowedPanel-outer').scrollTop"
TO_THE_TOP = "document.querySelector('.fedlab-lab').scrollIntoView()"
SOURCE = "code => window.jupyterapp.shell.currentWidget.content.widgets[0].model.sharedModel.setSource(code)"
PLACES = """() => [...document.querySelectorAll('.fedlab-lab :is(button, .flb-round, .fls-field, .flb-plot)')]
    .filter(e => e.checkVisibility()).map(e => { const r = e.getBoundingClientRect();
        return [e.textContent.trim().slice(0, 20), ...[r.x, r.y, r.width, r.height].map(Math.round)]; })"""


@pytest.fixture(scope="module")
def page(shared_notebook):
    """The lab after a run of the default experiment, the list of files open."""
    shown = shared_notebook("one-screen", CELLS, width=SIZES[0][0], height=SIZES[0][1])
    shown.command("filebrowser:activate")
    shown.button("Start").wait_for(timeout=120_000)
    shown.wait_for("b.dataset.seq >= 0")
    shown.kernel("lab.bar.speed.value = 0.0")
    shown.button("Start").click()
    shown.wait_for("b.dataset.state === 'done' && b.dataset.n === '3'", 180)
    return shown


def resized(page, width, height) -> None:
    """The lab at the top of a window of this size, once nothing moves any more. JupyterLab scrolls by itself when
    it has measured a cell anew, so that one scroll to the top may not be enough."""
    page.page.set_viewport_size({"width": width, "height": height})
    page.page.evaluate("() => { window.stood = 0; }")
    page.page.wait_for_function(f"""width => {{ {TO_THE_TOP}; const now = JSON.stringify(({PLACES})());
        window.stood = innerWidth === width && now === window.places ? window.stood + 1 : 0;
        window.places = now; return window.stood > 2; }}""", arg=width, polling=200)
    assert page.page.locator(".jp-FileBrowser").bounding_box()["width"] > 200


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_everything_is_seen_without_scrolling(page, width, height):
    resized(page, width, height)
    assert page.page.evaluate(OUT_OF_SIGHT) == {}
    assert page.page.evaluate(TOO_WIDE) <= 0


def test_the_picture_covers_two_fifths_of_the_lab_and_is_in_sight_in_a_narrow_window(page):
    resized(page, 900, 768)
    window, picture = (page.page.locator(what).bounding_box() for what in (".jp-WindowedPanel-outer", ".flb-plots"))
    assert window["y"] + window["height"] - picture["y"] > 250
    resized(page, *SIZES[0])
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    page.settle()
    lab, picture = (page.page.locator(what).bounding_box() for what in (".fedlab-lab", ".flb-plots"))
    page.command("filebrowser:activate")
    assert picture["width"] * picture["height"] >= 0.4 * lab["width"] * lab["height"]


def test_the_first_screen_is_accessible(page):
    assert serious(page, ".fedlab-lab") == []
    assert NAMELESS.findall(page.page.locator(".fedlab-lab").aria_snapshot()) == []


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_start_stays_in_sight_beside_the_settings_and_closing_them_restores_the_screen(page, width, height):
    resized(page, width, height)
    before = page.page.evaluate(PLACES)
    page.button("All settings").click()
    page.page.locator(".fl-form .fl-section").first.wait_for()
    page.page.keyboard.press("Shift")   # as after any key, the lab no longer scrolls itself into view
    page.page.wait_for_function(f"() => {{ ({SCROLL})(400); return {TOP} === 400; }}")
    panel = page.page.locator(".jp-WindowedPanel-outer").bounding_box()
    start = page.button("Start").bounding_box()
    assert panel["y"] <= start["y"] and start["y"] + start["height"] <= panel["y"] + panel["height"]
    assert page.page.evaluate(TOO_WIDE) <= 0
    page.button("All settings").click()
    page.page.locator(".fl-form").wait_for(state="detached")
    page.page.locator(".fls-more").click()
    page.page.locator(".fl-search").wait_for(state="detached")
    resized(page, width, height)
    assert page.page.evaluate(PLACES) == before


def test_a_study_is_set_up_and_watched_without_scrolling_or_a_drawer(page):
    resized(page, *SIZES[0])
    find, top = page.page.locator, page.page.evaluate(TOP)
    for name, value in (("Clients", 20), ("Partition", "Dirichlet"), ("Dirichlet α", 0.1), ("Aggregator", "Krum"),
                        ("Fairness", "Parity penalty"), ("Rounds", 100), ("Privacy", "Central DP")):
        page.set(name, value)
    find(".fls-more").click()
    find(".fl-search").wait_for(state="detached")
    page.settle()
    assert page.page.evaluate(OUT_OF_SIGHT) == {}, "the board makes room for the conflict"
    page.button("Keep Krum, use DP-SGD").click()
    page.roles(*["included"] * 20)
    before = page.data()["run"]
    page.button("Start").click()
    page.wait_for(f"b.dataset.run > {before} && b.dataset.n >= 3 && b.dataset.state === 'running'", 180)
    assert page.page.evaluate(OUT_OF_SIGHT) == {} and page.page.evaluate(TOP) == top and not find(".fl-form").count()
    titles = find(".flb-tile:visible b").all_inner_texts()
    assert titles == ["Privacy spent", "Convergence", "Disparity", "Communication"]
    assert find(".flb-tile canvas:visible").count() == 4
    assert re.search(r"ε = [\d.]+ per sample", find("[data-tile=privacy]").inner_text())
    page.button("Stop").click()
    page.wait_for("b.dataset.state === 'stopped'")
    page.kernel("""assert lab._state.selected_run.runner.experiment == fl.Experiment(
        partition=fl.Dirichlet(clients=20, alpha=0.1), aggregate=fl.Krum(), fairness=fl.ParityPenalty(),
        local=fl.PrivateSGD(epsilon=3.0), rounds=100)""")


@pytest.mark.parametrize("arguments", ["projector=True", "show=('partition', 'aggregate'), question='Why?'",
                                       "show=('partition',), question='Why?', projector=True"])
def test_lessons_and_projectors_show_the_tiles_and_the_picture(page, arguments, tmp_path):
    resized(page, *SIZES[0])
    cell = f"lab = fl.Lab(fl.Experiment(rounds=2), {str(tmp_path)!r}, {arguments})\nlab.bar.speed.value = 0.0\nlab"
    page.page.evaluate(SOURCE, cell)
    page.run_all()
    page.wait_for("b.dataset.seq >= 0 && b.dataset.run == 0")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.page.wait_for_function(f"() => !Object.keys(({OUT_OF_SIGHT})()).some(n => /^(picture|tiles|Start)/.test(n))")


def test_a_lesson_on_points_shows_the_decision_boundary(page):
    from playwright.sync_api import expect

    page.page.evaluate(SOURCE, "e = fl.Experiment(task=fl.Points(), partition=fl.ByFeature(clients=6), rounds=2)\n"
                               "lab = fl.Lab(e, show=('partition',), question='Why?')\nlab.bar.speed.value = 0.0\nlab")
    resized(page, *SIZES[0])
    page.run_all()
    page.wait_for("b.dataset.seq >= 0 && b.dataset.run == 0")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    expect(page.page.locator(".flb-plane figure canvas")).to_be_in_viewport(ratio=0.95, timeout=60_000)
