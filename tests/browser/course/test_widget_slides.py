"""The widgets of a teacher's own lesson appear on its slides."""

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook, new_output

from fedlab_widgets.course.teacher import write_slides
from fedlab_widgets.drawing.svg import img

pytestmark = [pytest.mark.browser, pytest.mark.release]
SETUP = """import fedlab_widgets as fl
points = fl.Experiment(task=fl.Points(), partition=fl.IID(clients=4), rounds=3)
run = fl.run(points, progress=False)
groups = fl.run(fl.Experiment(task=fl.HeartDisease(), rounds=2), progress=False)"""
# The code of each cell, and the picture on its slide.
PICTURES = {
    "fl.Lab(points, views=('convergence',), show=('local.lr',), live=True)": ".fedlab-still > img",
    "fl.AttackPlayground()": "figure[data-aggregate] svg",
    "fl.WhatIf.of(groups)": ".fl-what-if-still svg",
    "run.panel('border')": ".flb-plane[data-round='3'] canvas",
    "fl.run(points.changed(schedule=fl.BufferedAsync(size=2), distribute='last_sent')).panel('inside')": "svg",
    "fl.Lab(points)": "img[alt=saved]",
}


@pytest.fixture(scope="module")
def deck(tmp_path_factory):
    """Made before the browser's event loop runs, beside which no notebook can."""
    folder = tmp_path_factory.mktemp("course")
    cells = [*map(new_code_cell, [SETUP, *PICTURES])]
    saved = img('<svg xmlns="http://www.w3.org/2000/svg" width="90" height="90"/>', 'alt="saved"')
    cells[-1].outputs = [
        new_output("display_data", {"text/html": f"<details><summary>Open</summary>{saved}</details>"})
    ]
    nbformat.write(new_notebook(cells=cells), folder / "week.ipynb")
    write_slides(folder, course=folder)
    return folder / "slides/week.html"


def test_every_widget_has_a_picture(deck, chromium):
    with chromium.new_context(viewport={"width": 1280, "height": 720}) as context:
        page = context.new_page()
        page.goto(deck.as_uri())
        assert page.locator("section").count() == len(PICTURES)
        for selector in PICTURES.values():
            page.locator(f"section.now {selector}").first.wait_for()
            page.keyboard.press("ArrowRight")

        page.keyboard.press("Home")
        page.keyboard.press("ArrowRight")
        mean = page.locator("section.now figure").first
        before = mean.get_attribute("data-aggregate")
        mean.locator("svg").click()
        assert mean.get_attribute("data-aggregate") != before and page.url.endswith("#2")
