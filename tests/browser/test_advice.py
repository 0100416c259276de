"""The advice on the decomposition, its button and the criterion switch, on a small laptop."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=10), out='runs-advice')\nlab"]


def test_the_advice_is_in_sight_and_its_button_closes_the_gap(notebook):
    page = notebook("advice", CELLS, width=1366, height=768)
    page.command("filebrowser:activate")
    page.button("Start").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    page.button("Start").click()
    find, card = page.page.locator, page.picture("disparity", "advice")
    find(".flb-advice [data-scope=global] button").wait_for(timeout=180_000)
    window, advice = find(".jp-WindowedPanel-outer").bounding_box(), find(".flb-advice").bounding_box()
    assert advice["y"] + advice["height"] <= window["y"] + window["height"]

    find(".flb-advice [data-scope=global] button").press("Enter")
    page.wait_for("b.dataset.run == 2 && b.dataset.state === 'done'", 180)
    page.picture("disparity", "disparity").locator(".uplot[data-faded~=masked]").wait_for()
    assert "only after the last round" in card.locator(".flb-hint").inner_text()
    page.picture("disparity", "advice")
    assert abs(float(page.headline("disparity").inner_text().split()[0].replace("−", "-"))) < 3

    page.page.get_by_label("Fairness criterion").select_option("opportunity")
    find("[data-tile=disparity]", has_text="Opportunity gap").wait_for()
    find(".flb-advice [data-scope=global] button").wait_for(timeout=120_000)   # closing one gap has opened the other
    assert not page.broken
