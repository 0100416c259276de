"""The attacker's arrow of the robustness lesson: mouse, touch and keys, and the package's own aggregates."""

import json

import numpy as np
import pytest
import torch

import fedlab_widgets as fl

axe_playwright = pytest.importorskip("axe_playwright_python.sync_playwright")
pytestmark = [pytest.mark.browser, pytest.mark.slow]
RULES = (fl.Mean(weights="uniform"), fl.Median(), fl.Krum(f=2))


@pytest.fixture(scope="module")
def page(shared_notebook):
    opened = shared_notebook("playground", ["import fedlab_widgets as fl\nplay = fl.AttackPlayground()\nplay", "1"])
    opened.page.locator(".fl-playground figure[data-aggregate]").first.wait_for(timeout=120_000)
    opened.settle()
    return opened


def pixel(page, x, y, plot=0):
    """Where the update (x, y) ends on the screen: the plots span 5.5 units to each side."""
    box = page.page.locator(".fl-playground figure > svg").nth(plot).bounding_box()
    return box["x"] + box["width"] * (0.5 + x / 11), box["y"] + box["height"] * (0.5 - y / 11)


def shown(page):
    return np.array([json.loads(figure.get_attribute("data-aggregate"))
                     for figure in page.page.locator(".fl-playground figure").all()])


def expected(attack, attackers):
    updates = torch.tensor([*fl.AttackPlayground().honest, *[attack] * attackers], dtype=torch.float64)
    weights, results = torch.ones(len(updates), dtype=torch.float64), []
    for rule in RULES:
        results.append(rule.finish(rule.fold(None, updates, weights), weights, float(len(updates))).numpy())
    return np.array(results)


def near(page, x, y):
    page.until_in_kernel(f"abs(play.attack[0] - {x}) + abs(play.attack[1] - {y}) < 0.16", 30)
    return json.loads(page.kernel("print(play.attack)"))


@pytest.mark.parametrize("attackers", [2, 9])
def test_the_aggregates_are_those_of_the_package(page, attackers):
    page.page.get_by_label("Attackers").fill(str(attackers))
    for plot, target in enumerate([(-4.5, 4), (2.7, 2.6), (4.6, -0.6)]):
        page.page.mouse.click(*pixel(page, *target, plot))
        np.testing.assert_allclose(shown(page), expected(near(page, *target), attackers), atol=1e-9)
    page.until_in_kernel(f"play.attackers == {attackers}")


def test_the_plots_follow_a_drag_and_stop_at_the_edge(page):
    page.page.get_by_label("Attackers").fill("2")
    mouse = page.page.mouse
    mouse.move(*pixel(page, -2, -2))
    mouse.down()
    before = shown(page)
    mouse.move(*pixel(page, -4, -4), steps=4)
    during = shown(page)
    assert (during[0] < before[0] - 0.3).all() and (during[1:] == before[1:]).all()
    mouse.move(*pixel(page, 9, -4))
    mouse.up()
    assert near(page, 5, -4)[0] == 5
    mouse.move(*pixel(page, 0, 0))
    np.testing.assert_allclose(shown(page), expected(near(page, 5, -4), 2))


def test_touch(page):
    session = page.page.context.new_cdp_session(page.page)
    for kind, points in (("touchStart", [(1, 1)]), ("touchMove", [(0, 2)]), ("touchMove", [(-3, 3)]), ("touchEnd", [])):
        touches = [dict(zip("xy", pixel(page, *point, 1), strict=True)) for point in points]
        session.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": touches})
    near(page, -3, 3)
    session.detach()


def test_keys_and_python(page):
    page.kernel("play.attack, play.attackers = [-4.0, -3.0], 3")
    ring = page.page.get_by_label("Malicious update (-4, -3)").last
    ring.focus()
    for key in ("ArrowDown", "ArrowDown", "ArrowRight", "ArrowUp", "ArrowRight"):
        page.page.keyboard.press(key)
    assert near(page, -3.5, -3.25) == [-3.5, -3.25]
    np.testing.assert_allclose(shown(page), expected([-3.5, -3.25], 3))


@pytest.mark.release
def test_both_themes(page):
    colours = set()
    for theme, light in (("Dark", "false"), ("Light", "true")):
        page.command("apputils:change-theme", theme=f"JupyterLab {theme}")
        page.page.wait_for_function(f"document.body.dataset.jpThemeLight === '{light}'")
        page.settle()
        colours.add(page.page.locator(".fl-playground .honest").first.evaluate("e => getComputedStyle(e).color"))
        found = axe_playwright.Axe().run(page.page, context=".fl-playground").response["violations"]
        assert [one["id"] for one in found if one["impact"] in ("serious", "critical")] == []
    assert len(colours) == 2 and not page.broken and not page.outside
