"""The lab in a real JupyterLab: examples, Start, watch it grow, another cell answers, Pause, Stop, what-if."""

import re
import time

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.slow]


def opened(cell, rounds=30, **how):
    page = cell(f"import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds={rounds}), out='runs')\nlab", **how)
    page.wait_for("b.dataset.seq >= 0")
    return page


def test_another_cell_answers_during_a_run_pause_holds_and_stop_ends(cell):
    page = opened(cell, rounds=10_000)
    page.button("Start").click()
    page.until_in_kernel("lab.busy")
    page.kernel("lab._state.selected_run.runner.seconds_a_round = 0.5")
    page.wait_for("+b.dataset.n >= 2")
    page.button("Pause").click()
    page.wait_for("b.dataset.state === 'paused'")
    held = page.points()
    time.sleep(1)   # longer than a round, in which nothing is to happen
    assert page.points() == held
    page.button("Resume").click()
    page.wait_for(f"+b.dataset.n > {held}")
    page.button("Stop").click()
    page.wait_for("b.dataset.state === 'stopped'")
    assert page.points() < 10_000 and page.data()["gaps"] == "0"


@pytest.mark.release
def test_an_example_runs_after_its_baseline_and_says_what_to_look_at(cell):
    page = opened(cell, width=1366, height=768)
    page.takes(0)
    page.example("Watch it learn")
    page.page.get_by_role("img", name=re.compile("model, round 30")).wait_for()
    assert page.data()["others"] == "30" and "Six clients each see" in page.page.locator(".fedlab-point").inner_text()
    page.settle()
    stage, side, plots, point, window = (page.page.locator(what).bounding_box() for what in (
        ".flb-stage", ".fl-side", ".flb-plots", ".fedlab-point", ".jp-WindowedPanel-outer"))
    assert stage["x"] + stage["width"] < side["x"] and side == pytest.approx(plots, abs=1)
    assert point["y"] + point["height"] <= window["y"] + window["height"]
    page.example("What if clients are non-IID?")
    assert "IID clients" in page.page.locator(".flb-earlier > option").text_content()
    assert page.picture("disparity").locator("[data-name='worst client']").text_content()
    page.page.locator(".fl-side").wait_for(state="detached")


@pytest.mark.release
def test_keys_do_no_harm(cell):
    page = opened(cell)
    page.button("All settings").click()
    cells = page.page.locator(".jp-Cell").count()
    for target in (page.button("Examples.*"), page.button("All settings"), page.button("Step"), page.button("Export"),
                   page.page.locator(".flb-scene"), page.page.locator(".fls-more"),
                   page.page.locator(".fl-section").first, page.page.get_by_role("combobox", name="Speed")):
        page.command("notebook:enter-command-mode")   # where letters act
        target.focus()
        for key in "badd":
            page.page.keyboard.press(key)
        assert page.page.locator(".jp-Cell").count() == cells and page.page.locator(".fedlab-lab").count() == 1


@pytest.mark.release
def test_what_if_moves_the_parts_and_nothing_else(cell):
    page = opened(cell, rounds=3, height=2000)
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    page.open_page("Fairness")
    panel = page.page.locator(".fl-what-if")
    page.page.get_by_text("The model did not change. Nobody's prediction changed.").wait_for(timeout=90_000)
    gap, parts = headline(panel), atoms(panel)
    panel.get_by_role("button", name="IID", exact=True).click()
    end = time.monotonic() + 60
    while atoms(panel) == parts:
        assert time.monotonic() < end, "the parts never moved"
        time.sleep(0.1)
    assert headline(panel) == gap
    assert parts["redundant"] > parts["unique"] and atoms(panel)["unique"] > atoms(panel)["redundant"]


def headline(panel) -> str:
    return re.search(r"[+−-]\d+\.\d\s*percentage points", panel.inner_text())[0]


def atoms(panel) -> dict[str, float]:
    tips = panel.locator(".fl-chart title").all_text_contents()
    tips = tips[max(i for i, tip in enumerate(tips) if tip.startswith("Male:")):]   # of the chosen partition
    found = {match[1]: float(match[2]) for tip in tips if (match := re.match(r"(\w+): ([\d.]+) bits", tip))}
    return {"redundant": 0.0, "unique": 0.0, "masked": 0.0} | found
