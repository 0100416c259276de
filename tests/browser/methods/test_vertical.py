"""Vertical FL and SplitFed from the lab's menus."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]


def test_columns_need_the_vertical_method_and_each_method_has_its_headline(notebook):
    lab = notebook("vertical", ["import fedlab_widgets as fl; lab = fl.Lab(); lab"], width=1366, height=1150)
    lab.set("Rounds", 3)
    lab.takes(0)

    def choose(menu, value):
        control = lab.page.locator(".fls").get_by_role("combobox", name=menu)
        control.evaluate("(menu, value) => { menu.value = value; menu.dispatchEvent(new Event('change')); }", value)
        lab.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)

    def train(number, note):
        lab.button("Start").click()
        lab.wait_for(f"b.dataset.run == {number} && b.dataset.state === 'done'", 200)
        lab.board().get_by_text(note).first.wait_for()

    choose("Partition", "by_columns")
    lab.page.locator(".fls-conflict").wait_for()
    lab.page.locator(".fls-conflict").get_by_role("button", name="Use Vertical FL").click()
    lab.until_in_kernel("lab.experiment.local.needs_columns and lab.experiment.partition.splits_columns")
    train(1, "label leak AUC")
    for page in ("Clients", "Fairness"):
        lab.open_page(page)
        lab.settle()
    choose("Method", "splitfed")   # the partition leaves with the method that brought it
    lab.until_in_kernel("lab.experiment.local.name == 'splitfed' and not lab.experiment.partition.splits_columns")
    train(2, "traffic at the cut")
    choose("Method", "vertical")
    lab.until_in_kernel("lab.experiment.partition.splits_columns")
    lab.button("Show me where this matters").click()
    lab.wait_for("b.dataset.run == 4 && b.dataset.state === 'done'", 300)
    assert not lab.broken
