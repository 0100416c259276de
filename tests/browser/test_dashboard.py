"""The dashboard of the tutorial, and a live lab, used by mouse."""

import nbformat
import pytest

from ..regenerate.environment import COURSE

expect = pytest.importorskip("playwright.sync_api").expect
expect.set_options(timeout=120_000)
pytestmark = [pytest.mark.browser, pytest.mark.slow]
TUTORIAL = nbformat.read(COURSE / "tutorials/9_build_a_dashboard.ipynb", 4)
LIVE, LAYOUT, _ = (cell.source for cell in TUTORIAL.cells if cell.cell_type == "code")
DASHBOARD = f"{LIVE.rpartition('fl.Lab')[0]}\n{LAYOUT}"


def trained(page, run="b.dataset.run"):
    page.wait_for(f"b.dataset.run == {run} && b.dataset.state === 'done'")
    return page.page.locator("[data-card=convergence]:visible .flb-value strong").inner_text()


def drag(page, slider, share):
    """Press on a slider, move to a share of its width, and release."""
    slider.scroll_into_view_if_needed()
    box, mouse = slider.bounding_box(), page.page.mouse
    mouse.move(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)
    mouse.down()
    mouse.move(box["x"] + box["width"] * share, box["y"] + box["height"] / 2, steps=4)
    mouse.up()


def use_the_dashboard(page):
    """Needs only the page, so it also serves front ends that run no further cells."""
    find = page.page.locator
    headline = find(".widget-label", has_text="Final test accuracy")
    first = trained(page, 1)
    expect(headline).to_contain_text(first)
    expect(find(".flb-stage:visible")).to_have_count(1)
    expect(find(".flb-plots canvas:visible")).to_have_count(1)

    drag(page, find(".fls input[type=range]").nth(1), 0.05)  # the learning rate
    expect(find(".fls-number input").nth(1)).to_have_value("0.005")
    expect(find("[data-card=convergence]:visible .flb-legend")).to_contain_text("Learning rate 0.005")
    second = trained(page)
    assert float(second[:-1]) < float(first[:-1]) - 10
    expect(headline).to_contain_text(second)

    readout = find(".widget-slider .widget-readout")
    expect(readout).to_have_text("20")
    readout.fill("3")
    readout.press("Enter")
    expect(find(".flb-stage:visible")).to_have_attribute("data-round", "3")


def test_the_dashboard_in_jupyterlab(cell):
    page = cell(DASHBOARD, 1366, 768)
    use_the_dashboard(page)
    assert not page.broken
    assert page.kernel("print(lab.round, lab.run.experiment.local.lr < experiment.local.lr)").split() == ["3", "True"]

    with page.page.expect_download() as download:
        page.page.locator(".flb-pick:visible").select_option("save")
    assert download.value.path().read_bytes().startswith(b"\x89PNG")

    page = cell(DASHBOARD, 1366, 768)  # the new lab shows a run that it has taken over
    accuracy = page.kernel("print(f'{lab.run.history.accuracy.iloc[-1]:.1%}')").strip()
    expect(page.page.locator(".widget-label", has_text="Final test accuracy")).to_contain_text(accuracy)


@pytest.mark.release
def test_a_live_lab_shows_an_earlier_value_without_training_and_leaves_a_picture(cell):
    page = cell(LIVE, 1366, 768)
    trained(page, 1)
    slider = page.page.locator(".fls input[type=range]")
    accuracies = []
    for stop, run in (("2", 2), ("12", 3), ("2", 2)):
        slider.fill(stop)
        accuracies.append(trained(page, run))
    assert accuracies[0] == accuracies[2] != accuracies[1]
    expect(page.button("Start")).to_have_count(0)
    page.page.locator(".fedlab-still").first.wait_for(state="attached")


@pytest.mark.release
def test_the_round_picture_opens_among_the_chosen_views(cell):
    page = cell(LIVE.replace("live=True", "live=True, round_picture=True"), 1366, 768)
    trained(page, 1)
    expect(page.page.locator(".flb-inside:visible .fl-vector").first).to_be_attached()
    expect(page.page.locator(".flb-plot:visible")).to_have_count(2)


@pytest.mark.release
def test_single_controls_and_views_share_a_box(cell):
    page = cell(
        "import fedlab_widgets as fl, ipywidgets as w\n"
        "lab = fl.Lab(fl.Experiment(local=fl.SGD().private(epsilon=1), aggregate=fl.Median()))\n"
        "lab.client = 1\n"
        "controls = w.HBox([lab.control(key) for key in ('privatise', 'aggregate', 'local.epsilon')])\n"
        "w.VBox([controls, w.HBox([lab.view('partition'), lab.view('client')])])",
        1366,
        768,
    )
    find = page.page.locator
    privacy, slider = find("[data-key=privatise] select"), find(".fls input[type=range]")
    expect(find(".flb-client:visible")).to_contain_text("training samples")
    assert find(".flc").bounding_box()["width"] > 400
    privacy.select_option("")
    expect(slider).to_have_count(0)
    privacy.select_option("private_sgd")
    expect(slider).to_have_count(1)
    privacy.select_option("central_dp")
    expect(find(".fls[data-notice=conflict]")).to_have_count(3)
    expect(find(".fls-conflict:visible")).to_have_count(1)
