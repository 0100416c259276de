"""A fairness mitigation is chosen, and after the run the lab shows what it changed and what it cost."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=8), out='runs-remedy')\nlab"]


def test_the_effect_of_a_mitigation_stands_beneath_the_plots(notebook):
    page = notebook("remedy", CELLS, width=1366, height=768)
    page.command("filebrowser:activate")
    page.button("Start").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.kernel("lab.bar.speed.value = 0.0")
    page.set("Fairness", "Parity penalty")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    panel = page.page.locator(".fl-remedy")
    panel.get_by_role("button", name="without").click(timeout=180_000)
    panel.get_by_text("The gap fell from").wait_for(timeout=180_000)
    page.button("All settings").click()   # the picture stays beside the settings, and the plots do not cover it
    page.page.locator(".fl-form .fl-section").first.wait_for()
    panel.scroll_into_view_if_needed()
    plots, picture = page.page.locator(".flb-grid").bounding_box(), panel.bounding_box()
    assert plots["y"] + plots["height"] <= picture["y"] and abs(plots["x"] - picture["x"]) < 2
