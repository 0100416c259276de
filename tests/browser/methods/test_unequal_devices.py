"""A method for unequal devices in the lab: its headline, and the plot of accuracy against width."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]


def test_the_lab_plots_accuracy_against_width(notebook):
    page = notebook("widths", ["import fedlab_widgets as fl\nfl.Lab(fl.recipe('fjord').changed(rounds=6))"])
    page.wait_for("b.dataset.seq >= 0")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 300)
    card = page.page.locator("[data-card=own][data-plot='view:widths']")
    card.get_by_role("listitem").filter(has_text="round 6").wait_for()
    headline = page.page.locator("[data-tile=convergence] .flb-value")
    assert headline.text_content().endswith("On-device accuracy") and not page.broken
