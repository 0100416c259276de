"""The built site in a browser without a kernel. Every commit builds two lessons' widgets, and a release all of them."""

import re
from contextlib import ExitStack
from pathlib import Path

import nbformat
import pytest
from bs4 import BeautifulSoup

import fedlab_widgets as fl
from fedlab_widgets.course.teacher import asked_in
from fedlab_widgets.course.typeset import plain

from ..website.cells import lab_of
from ..website.saved_labs import WaitingLab

expect = pytest.importorskip("playwright.sync_api").expect
from ..website.browsing import build, choose, controls, options, served, widgets  # noqa: E402

pytestmark = [pytest.mark.browser, pytest.mark.slow]
COURSE = Path(__file__).parents[2] / "notebooks"
LESSONS = [
    path.relative_to(COURSE).with_suffix("").as_posix()
    for path in sorted([*COURSE.glob("[0-9][0-9]_*.ipynb"), *COURSE.glob("de/*.ipynb")])
]
PLAYED = "02_federated_averaging"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    return build(tmp_path_factory.mktemp("host") / "manual", only=f"01_one_model {PLAYED}")


@pytest.fixture(scope="module")
def whole_site(tmp_path_factory):
    return build(tmp_path_factory.mktemp("host") / "manual")


@pytest.fixture
def visit(chromium):
    """visit(site, path, width) -> page. It must have no error, and load everything from beneath the site's address."""
    troubles = []

    def watch(route, address):
        if route.request.url.startswith(address):
            route.continue_()
        else:
            troubles.append(route.request.url)
            route.abort()

    def visit_(site, path, width=1366):
        address = stack.enter_context(served(site))
        page = stack.enter_context(chromium.new_context(viewport={"width": width, "height": 768})).new_page()
        page.set_default_timeout(120_000)
        page.route("**", lambda route: watch(route, address))
        page.on("pageerror", lambda error: troubles.append(error))
        page.on("response", lambda response: response.status < 400 or troubles.append(response.url))
        page.goto(address + path)
        return page

    with ExitStack() as stack:
        yield visit_
    assert troubles == []


def cells_of(lesson):
    return nbformat.read(COURSE / f"{lesson}.ipynb", as_version=4).cells


def scrolls_sideways(root):
    return root.evaluate("root => root.scrollWidth > root.clientWidth")


def test_a_slider_shows_the_runs_that_the_lesson_trains(visit, site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(fl, "Lab", WaitingLab)
    cells = cells_of(PLAYED)
    opener = next(i for i, cell in enumerate(cells) if "site" in cell.metadata)
    [(setting, values)] = cells[opener].metadata.site.items()
    lab = lab_of(cells[: opener + 1])
    lab.control(setting).value = values[-1]
    history = fl.run(lab.experiment, tmp_path / "run", progress=False).history
    lab.retire()

    widget = next(widgets(visit(site, f"course/{PLAYED}/")))
    [slider] = controls(widget)
    assert slider.get_attribute("type") == "range" and len(options(slider)) == len(values)
    shown = widget.locator("[data-card=convergence] header strong")
    choose(slider, len(values) - 1)
    expect(shown).to_have_text(f"{history.accuracy.iloc[-1]:.1%}")
    widget.locator(".flb-track input").fill("1")
    expect(shown).to_have_text(f"{history.set_index('round').accuracy[1]:.1%}")


def test_the_search_finds_a_name_inside_code(visit, site):
    page = visit(site, "concepts/")
    page.get_by_role("textbox", name="Search").press_sequentially("from_arrays")
    page.locator(".md-search-result__link[href*='/your-own-data/']").first.wait_for(state="attached")


def test_formulas_and_widgets_fit_a_phone(visit, site):
    for lesson in (PLAYED, "11_who_is_treated_differently"):
        page = visit(site, f"course/{lesson}/", width=390)
        assert not any(scrolls_sideways(each.locator("html")) for each in (page, *widgets(page)))


def test_no_page_of_a_lesson_has_an_explanation_or_a_solution(site):
    def letters(text):
        return re.sub(r"\W", "", text)

    for lesson in (lesson for lesson in LESSONS if "/" not in lesson):
        html = (site / "course" / lesson / "index.html").read_text(encoding="utf-8")
        text = letters(BeautifulSoup(html, "html.parser").get_text())
        for question in (question for cell in cells_of(lesson) for question in asked_in(cell.source)):
            withheld = [letters(each) for each in (plain(question.explain), question.solution) if len(each) > 40]
            assert not any(each in text for each in withheld), question.name


@pytest.mark.release
@pytest.mark.parametrize("lesson", LESSONS)
def test_every_control_of_a_lesson_shows_other_runs(lesson, visit, whole_site):
    page = visit(whole_site, f"course/{lesson}/")
    assert page.locator("iframe").first.bounding_box()["y"] < 768
    for widget in widgets(page):
        for control in controls(widget):
            runs = set()
            for option in options(control):
                choose(control, option)
                runs.add(widget.locator("main").get_attribute("data-shown"))
            assert len(runs) == len(options(control)) > 1

    folder = whole_site / "course" / lesson
    frames = [folder / frame.get_attribute("src") for frame in page.locator("iframe").all()]
    assert sum(file.stat().st_size for file in (folder / "index.html", *frames)) <= 2_000_000

    phone = visit(whole_site, f"course/{lesson}/", width=390)
    assert not any(scrolls_sideways(each.locator("html")) for each in (phone, *widgets(phone)))


@pytest.mark.release
def test_the_front_page_is_the_lab(visit, whole_site, tmp_path):
    [lab] = widgets(visit(whole_site, ""))
    assert len(controls(lab)) == 4
    for tile in ("disparity", "communication", "convergence"):
        lab.locator(f"[data-tile={tile}]").click()
        expect(lab.locator(".flb")).to_have_attribute("data-open", tile)
    lab.get_by_label("Aggregator", exact=True).select_option("1")
    run = fl.run(fl.Experiment(aggregate=fl.Median()), tmp_path / "run", progress=False)
    expect(lab.locator("[data-tile=convergence] strong")).to_have_text(f"{run.reported['accuracy']:.1%}")
