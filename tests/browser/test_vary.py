"""A lecturer's journey by mouse: curves, open clients, a reloaded page and a restarted kernel."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELL = """import fedlab_widgets as fl
import fedlab_widgets.widgets.state.curves.actions
fedlab_widgets.widgets.state.curves.actions.SEEDS = 1
lab = fl.Lab(fl.Experiment(rounds=3), out="journey")
lab"""
PICTURE = """() => window.jupyterapp.shell.currentWidget.content.model.cells.get(0).outputs.toJSON()
    .some(output => /Saved picture of the last run, Median/.test(output.data?.["text/plain"]))"""


def journey(page, seeds):
    """Yields the name of each result, or "" and any control that is clicked next."""

    def vary(name, values):
        yield "", page.page.get_by_role("button", name=f"Vary {name}", exact=True)
        page.vary(name)
        page.page.locator(".flb-vary-foot[data-busy=true]").wait_for()
        page.curves(values * seeds)

    def add_curve(menu, entry):
        page.set(menu, entry)
        yield "", page.button("Add a curve")
        page.button("Add a curve").click()
        page.curves(12 * seeds)

    def open_client(dataset, client):
        page.set("Dataset", dataset)
        train(page)
        page.client(client)
        page.page.locator(f'.flb-client[data-shows="{client}"] .flb-client-results').wait_for()

    page.takes(0)
    slider = page.page.locator(".flb-vary-foot input")
    yield from vary("Group skew", 6)
    for value in (0, 5, 1):
        slider.fill(str(value))
        yield "", slider
    yield "skew", None
    page.more()
    yield from vary("Malicious", 6)
    yield from add_curve("Aggregator", "Median")
    yield "attackers", None
    plot = page.picture("communication").locator(".flb-vary-canvas .u-over")
    page.settle()
    box = plot.bounding_box()
    plot.click(position={"x": box["width"] * 2.5 / 6, "y": box["height"] / 11})  # the bytes at 20%
    page.wait_for("b.dataset.vary === 'false' && b.dataset.state === 'done'")
    page.picture("convergence")
    yield from vary("Aggregator", 8)
    yield "aggregators", None
    page.button("Reset").click()
    yield from vary("Privacy", 6)
    yield from add_curve("Fairness", "Group thresholds")
    yield "privacy", None
    page.button("Back to rounds").click()
    page.button("Reset").click()
    open_client("Heart disease", 1)
    yield "heart", None
    open_client("Digits (8×8)", 9)
    yield "digits", None


def train(page):
    page.wait_for("b.dataset.vary === 'false'")
    number = int(page.data()["run"]) + 1
    page.button("Start").click()
    page.wait_for(f"b.dataset.run == {number} && b.dataset.state === 'done'")


def test_curves_clients_and_a_restart(notebook):
    page = notebook("journey", [CELL], width=1366, height=768)
    page.page.locator(".fls[aria-busy=false]").wait_for()
    plots, middle = page.page.locator(".flb-plot[data-plot=curves]:not([hidden])"), {}
    for name in filter(None, (name for name, _ in journey(page, seeds=1))):
        top, board = (page.page.locator(part).bounding_box() for part in (".fedlab-lab", ".flb"))
        assert board["y"] + board["height"] - top["y"] <= 650, name
        if plots.count():
            picture = page.picture("disparity")
            page.settle()
            middle[name] = picture.get_attribute("data-metric")
            page.picture("convergence")
            accuracy = page.kernel("print(f'{lab.run.history.accuracy.iloc[-1]:.1%}')").strip()
            if name != "skew":  # there, the kernel may not have heard of the slider yet
                plots.first.get_by_text(accuracy).first.wait_for()
        if name == "aggregators":
            assert page.kernel("print(lab.experiment.attack.malicious)").strip() == "0.2"
    assert [*middle.values()] == ["decomposition", "parity_gap", "decomposition", "parity_gap"]
    assert page.page.locator("[data-section=samples] canvas").count() == 10

    page.save()
    page.ready()
    page.wait_for("b.dataset.seq >= 0")
    page.set("Aggregator", "Median")
    train(page)
    page.page.wait_for_function(PICTURE)

    sentence = page.page.locator(".flb-against", has_text="Median").inner_text()
    page.restart_kernel()
    page.replace(CELL)
    page.button("Restore the earlier settings and runs").click()
    page.page.locator(".flb-against", has_text=sentence).wait_for()
    assert not page.broken and not page.outside
