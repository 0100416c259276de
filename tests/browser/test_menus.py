"""The menus of the form in a page: groups, what cannot be chosen and why, by keyboard alone, in a narrow window."""

import re

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = "import fedlab_widgets as fl\nlab = fl.Lab(fl.recipe('dp-fedavg'))\nlab"
OPTIONS = """s => [...s.options].map(o => ({text: o.textContent, off: o.disabled, why: o.title,
    group: o.parentElement.label || ''}))"""


def test_menus_have_groups_and_say_what_cannot_be_chosen(cell):
    shown = cell(CELL, height=2400)
    page = shown.page
    shown.button("All settings").click()
    page.locator(".fl-section", has_text=re.compile("^Aggregation")).click()
    menu = page.locator(".fl-form").get_by_role("combobox", name="aggregator")
    menu.hover()   # what cannot be chosen is marked before the list opens
    menu.locator("option", has_text=re.compile("^Krum ")).wait_for(state="attached")
    slot = page.locator(".fl-slot", has=page.get_by_role("combobox", name="aggregator")).last
    assert slot.locator("summary").count() == 0   # no line comes and goes as a pointer passes
    options = {option["text"]: option for option in menu.evaluate(OPTIONS)}
    assert not options["Mean"]["off"] and options["Mean"]["group"] != options["Krum (not with Central DP)"]["group"]
    krum = options["Krum (not with Central DP)"]
    assert krum["off"] and "robust" in krum["group"] and "privatise = CentralDP cannot" in krum["why"]
    assert menu.evaluate("s => s.selectedOptions[0].textContent") == "Mean"

    menu.focus()
    why = slot.locator("summary")   # the same without a mouse
    why.wait_for()
    page.keyboard.press("Tab")
    assert why.evaluate("s => s === document.activeElement")
    page.keyboard.press("Enter")
    reasons = slot.locator(".fl-refused li").first
    reasons.wait_for()
    assert "Krum" in reasons.inner_text() and "no known bound" in reasons.inner_text()

    shown.set("Privacy", "None")
    menu.focus()
    menu.locator("option", has_text=re.compile("^Krum$")).wait_for(state="attached")
    page.keyboard.type("krum")
    page.locator(".fl-section", has_text="Aggregation: Krum").wait_for()
    assert shown.kernel("print(lab.experiment.aggregate.name, lab.experiment.privatise)").split() == ["krum", "None"]

    menu.locator("option", has_text=re.compile("^Gossip averaging .also changes")).wait_for(state="attached")
    shown.kernel("lab.form.settings.load(fl.recipe('dp-fedavg'))")   # while the focus is still in the menu
    menu.locator("option", has_text=re.compile("^Median .not with Central DP")).wait_for(state="attached")
    slot.locator("summary").wait_for()

    page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    page.set_viewport_size({"width": 520, "height": 2400})
    shown.settle()
    box, lab = menu.bounding_box(), page.locator(".fedlab-lab").bounding_box()
    assert box["width"] > 120 and box["x"] + box["width"] <= lab["x"] + lab["width"] + 1


def test_the_search_sets_a_method_and_finds_a_field(cell):
    shown = cell(CELL.replace("dp-fedavg", "fedavg"), height=1400)
    page, search = shown.page, shown.page.get_by_label("Search or ask")
    shown.more()
    search.press_sequentially("scaffold", timeout=120_000)
    page.locator(".fl-search").get_by_role("option", name=re.compile("^SCAFFOLD")).first.click()
    page.wait_for_function("() => document.querySelector('[data-key=method] select').value === 'scaffold'")
    search.fill("batch size")
    page.locator(".fl-search").get_by_role("option", name=re.compile("^Batch size")).first.click()
    page.locator(".fl-section.fl-is-open", has_text=re.compile("^Local training")).wait_for()
