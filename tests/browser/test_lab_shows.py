"""What a lab shows: themes, parts from another cell, the run before, errors in words."""

import re

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = "import fedlab_widgets as fl\nlab = fl.Lab({}, out='runs-shows')\nlab"
SMALL = "fl.Experiment(name='small', task=fl.Digits(), partition=fl.Dirichlet(clients=4), rounds=6)"
# Contrast of the ink farthest from the ground in each canvas, ground and ink as they are on the screen (WCAG 2.2).
CONTRAST = """() => {
    const lin = v => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4;
    const light = c => 0.2126 * lin(c[0]) + 0.7152 * lin(c[1]) + 0.0722 * lin(c[2]);
    const ratio = (a, b) => { const [x, y] = [light(a), light(b)].sort((p, q) => q - p);
        return (x + 0.05) / (y + 0.05); };
    const ground = e => { for (; e; e = e.parentElement) {
        const c = getComputedStyle(e).backgroundColor.match(/[\\d.]+/g).map(Number);
        if (c.length === 3 || c[3] === 1) return c.slice(0, 3); } return [255, 255, 255]; };
    return [...document.querySelectorAll('.flb-plots canvas')].filter(c => c.width > 100).map(c => {
        const under = ground(c), left = Math.round(44 * c.width / c.clientWidth), d = c.getContext('2d')
            .getImageData(0, 0, left, c.height).data;   // the numbers of the vertical axis: words, not curves
        let best = 1;
        for (let i = 0; i < d.length; i += 4) { const a = d[i + 3] / 255;
            best = Math.max(best, ratio(under.map((u, k) => u * (1 - a) + d[i + k] * a), under)); }
        return {ground: under, contrast: best}; });
}"""


def opened(cell, experiment=SMALL, **how):
    page = cell(CELL.format(experiment), **how)
    page.button("Start").wait_for(timeout=120_000)
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    return page


PARTS = '''import torch
@fl.part
class OddEven(fl.Partition):
    """Rows in turn to two clients. Source: this test."""
    def count(self, data):
        return 2
    def assign(self, data, key):
        return torch.arange(len(data.y)) % 2
@fl.part
class Loudest(fl.Aggregate):
    """The mean again. Source: this test."""
    def finish(self, total, weights, expected):
        return fl.Mean().finish(total, weights, expected)
    def fold(self, total, rows, weights):
        return fl.Mean().fold(total, rows, weights)'''


def test_parts_of_a_cell_are_in_the_menus_at_once_and_run(cell):
    page = opened(cell)
    page.page.locator(".fls option", has_text=re.compile("^Median$")).wait_for(state="attached")
    assert not page.page.locator("option[value=odd_even], option[value=loudest]").count()
    page.kernel(PARTS)
    page.set("Partition", "Odd even")
    page.set("Aggregator", "Loudest")
    page.roles("included", "included")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 120)
    ran = page.kernel("e = lab.run.experiment; print(type(e.partition).__name__, type(e.aggregate).__name__)")
    assert ran.split() == ["OddEven", "Loudest"] and page.points() == 6


def test_the_run_before_stays_in_the_plots_and_the_difference_is_said(cell):
    page = opened(cell)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.n === '6' && b.dataset.others === ''", 120)
    first = float(page.kernel("print(lab.run.history.accuracy.iloc[-1])"))
    page.kernel("lab.form.settings.load(lab.experiment.changed(**{'local.lr': 0.0005}))")
    page.page.locator(".flb-old .flb-text", has_text="Settings changed").wait_for()
    assert page.page.locator("[data-card=convergence]").evaluate("card => getComputedStyle(card).opacity") == "0.5"
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.run === '2' && b.dataset.n === '6'", 120)
    assert page.data()["others"] == "6" and not page.page.locator(".flb-old").count()
    second = float(page.kernel("print(lab.run.history.accuracy.iloc[-1])"))
    assert second < first - 0.01
    said = page.page.locator(".flb-against").inner_text()
    print(f"accuracy {first:.4f}, then {second:.4f}; the lab says: {said!r}")
    assert said.startswith("Learning rate 0.0005: ") and f"accuracy fell by {100 * (first - second):.1f} points" in said
    assert "Learning rate 0.1" in page.page.locator("[data-card=convergence] .flb-legend").inner_text()


def test_a_run_that_fails_says_why_in_words(cell):
    page = opened(cell, experiment=SMALL.replace("rounds=6", "rounds=6, local=fl.SGD(lr=1, "
                                                              "weight_decay=10, steps=200)"))
    page.button("Start").click()
    alert = page.page.locator(".jp-OutputArea-output [role=alert]", has_text="Learning rate")
    alert.wait_for(timeout=60_000)
    page.wait_for("b.dataset.state === 'failed'", 30)
    assert re.search("no longer finite|diverged", alert.inner_text()) and "Traceback" not in alert.inner_text()
    page.button("Start").wait_for()
    assert not page.button("Stop").count()


def test_a_broken_part_is_said_and_its_details_are_there_on_request(cell):
    broken = PARTS.replace("return fl.Mean().finish(total, weights, expected)", "return total['no such row']")
    broken = broken.replace("Loudest", "Broken").replace("OddEven", "Unused")   # the kernel is shared
    page = opened(cell)
    page.kernel(broken + "\nlab.form.settings.load(lab.experiment.changed(aggregate='broken'))")
    page.button("Start").click()
    alert = page.page.locator(".jp-OutputArea-output [role=alert]", has_text="Error").first
    alert.wait_for(timeout=60_000)
    assert not page.page.get_by_text("Traceback (most recent call last)").first.is_visible()
    page.page.locator("summary", has_text=re.compile("details", re.I)).first.click()
    trace = page.page.get_by_text("Traceback (most recent call last)").first
    trace.wait_for()
    assert "no such row" in trace.inner_text()


def test_words_on_the_canvas_can_be_read_in_both_themes(notebook):
    page = notebook("themes", [CELL.format("fl.Experiment(rounds=6)")], scale=3)   # whole pixels of ink
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 120)
    seen = {}
    for theme in ("JupyterLab Dark", "JupyterLab Light"):
        page.command("apputils:change-theme", theme=theme)
        page.wait_for(f"b.dataset.theme === '{theme.split()[1].lower()}'", 30)
        page.settle()
        seen[theme] = page.page.evaluate(CONTRAST)
    print(seen)
    assert len(seen["JupyterLab Dark"]) == len(seen["JupyterLab Light"]) == 1
    assert all(max(c["ground"]) < 80 for c in seen["JupyterLab Dark"])
    assert all(min(c["ground"]) > 200 for c in seen["JupyterLab Light"])
    assert all(c["contrast"] >= 4.5 for theme in seen.values() for c in theme)


def test_on_a_projector_all_is_larger(notebook):
    """Not the plots alone: the question, Start and the settings are read from the last row, too."""
    heights = {}
    for big in (False, True):
        page = notebook(f"projector-{big}", [f"""import fedlab_widgets as fl
lab = fl.Lab(name="{big}", show=("partition",), question="Which split is hardest?", projector={big})
lab"""], width=1366, height=768)
        page.button("Start").wait_for(timeout=60_000)
        pieces = {name: page.page.locator(f".fedlab-lab {name}").first for name in (
            ".fedlab-question", ".flb-buttons button", ".fls-field select", "[data-card=convergence] h4")}
        heights[big] = {name: piece.bounding_box()["height"] for name, piece in pieces.items()}
    assert all(heights[True][name] >= 1.15 * height for name, height in heights[False].items()), heights
