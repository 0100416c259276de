"""The first screen's menus in a browser: few entries at first, marks, ways out, and the button for a scenario."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]

SHOWN = "menu => [...menu.options].filter((option) => !option.hidden).map((option) => option.textContent)"
FITS = "() => document.querySelector('.flb-grid').getBoundingClientRect().bottom <= innerHeight"


@pytest.fixture
def lab(notebook):
    page = notebook("menus", ["import fedlab_widgets as fl; lab = fl.Lab(); lab"], width=1366, height=768)
    page.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.takes(0)
    return page


def menu(lab, name):
    return lab.page.locator(".fls").get_by_role("combobox", name=name)


def test_more_marks_a_way_out_and_a_scenario(lab):
    partitions = menu(lab, "Partition")
    few = partitions.evaluate(SHOWN)
    assert len(few) <= 10 and few[-1] == "More…"
    partitions.click()
    line = "option => getComputedStyle(option, '::after').content"
    assert "random sample" in partitions.locator("[value=iid]").evaluate(line)
    partitions.get_by_role("option", name="More…").click()
    partitions.locator("option", has_text="Domains (conflicts with Adult)").wait_for(state="attached", timeout=60_000)
    partitions.get_by_role("option", name="Domains").wait_for()   # the list has opened again
    assert len(partitions.evaluate(SHOWN)) > len(few) and partitions.input_value() == "by_group"
    lab.page.keyboard.press("Escape")

    lab.set("Partition", "Domains")
    lab.page.locator(".fls-conflict").get_by_role("button", name="Use Digits").click()
    lab.set("Aggregator", "Bulyan")
    lab.set("Malicious", 30)
    assert lab.kernel("print(lab.experiment.task.name, lab.experiment.aggregate.f)").split() == ["digits", "1"]
    lab.page.wait_for_function(FITS)

    lab.set("Method", "SCAFFOLD")
    lab.button("Show me where this matters").click()
    lab.wait_for("b.dataset.run == 2 && b.dataset.state === 'done'", 300)
    pytest.importorskip("playwright.sync_api").expect(lab.page.locator(".fedlab-point")).to_be_in_viewport()
    assert lab.page.locator(".fedlab-point p").count() == 1 and not lab.broken


@pytest.mark.parametrize("key, name", [("method", "Method"), ("aggregate", "Aggregator"), ("fairness", "Fairness"),
                                       ("privatise", "Privacy"), ("attack", "Attack"), ("encode", "Compression")])
def test_every_scenario_runs_from_its_button(lab, key, name):
    for value in lab.kernel(f"print(*lab.setup.featured[{key!r}][1:])").split():
        lab.kernel("lab.form.settings.load(fl.Experiment())")
        lab.more()   # it closes when training starts
        menu(lab, name).select_option(value)
        lab.page.locator(".fls[aria-busy=false]").wait_for(timeout=120_000)
        before = int(lab.data().get("run") or 0)
        lab.button("Show me where this matters").click()
        lab.wait_for(f"b.dataset.run > {before} && b.dataset.state === 'done'", 300)
        lab.kernel("await lab.wait(300)")
        number = lab.kernel("print(lab._state.selection.place)")
        lab.wait_for(f"b.dataset.run == {number} && b.dataset.state === 'done'", 60)
        assert lab.kernel("print(lab.run.status, bool(lab._state.selection.baseline))").split() == ["finished", "True"]
        assert lab.page.locator(".fedlab-point p").count() == 1 and not lab.broken, value
