"""k-means and boosted trees in the lab: each scenario runs from its button, under its own headline."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]


@pytest.mark.parametrize("name, headline", [("k-means", "Inertia per sample"), ("boosted-trees", "Trees 8")])
def test_the_scenario_runs_from_its_button(notebook, name, headline):
    lab = notebook(name, ["import fedlab_widgets as fl; lab = fl.Lab(); lab"], width=1366, height=900)
    lab.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    menu = lab.page.locator(".fls").get_by_role("combobox", name="Method")
    menu.select_option(label="More…")
    menu.select_option(name, timeout=60_000)
    lab.button("Show me where this matters").click()
    lab.wait_for("b.dataset.run == 2 && b.dataset.state === 'done'", 300)
    assert lab.page.get_by_text(headline).count() and not lab.broken
    assert not lab.page.get_by_text("Error:").count()
