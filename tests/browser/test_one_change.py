"""At 1366 x 768 with the file browser open, the lab says what each change did, and all of its text can be read."""

import json
import re
from pathlib import Path

import nbformat
import pytest

from fedlab_widgets.course import folder

from ..regenerate.labs import LABS
from ..website.cells import statements_of
from ..widgets.data.test_code_for_files import CSV
from .page import OUT_OF_SIGHT, POSITION, RUN_NAME, UNREADABLE
from .test_axe import NAMELESS, serious

expect = pytest.importorskip("playwright.sync_api").expect
expect.set_options(timeout=120_000)
pytestmark = [pytest.mark.browser, pytest.mark.slow]
# The choices before each run, its name, and its reference.
SIX = [({}, "FedAvg", None), ({"Partition": "Dirichlet"}, "Dirichlet", "By group"),
       ({"Fairness": "Reweighing"}, "Reweighing, Dirichlet", "Dirichlet"),
       ({"Fairness": "None", "Privacy": "DP-SGD"}, "DP-SGD, Dirichlet", "Dirichlet"),
       ({"Privacy": "None", "Attack": "Sign flipping"}, "Sign flipping, Dirichlet", "Dirichlet"),
       ({"Aggregator": "Median"}, "Median, Dirichlet, Sign flipping", "Sign flipping, Dirichlet")]
# The numbers of visible controls, and of words outside the sentence.
FULLNESS = """lab => {
  const isVisible = (node) => node.checkVisibility({ visibilityProperty: true })
    && node.getBoundingClientRect().width > 1;
  const walker = document.createTreeWalker(lab, NodeFilter.SHOW_TEXT), words = [];
  while (walker.nextNode()) {
    const { parentElement: parent, data } = walker.currentNode;
    if (!isVisible(parent) || parent.closest("option, style, .flb-sr, .flb-sentence")) continue;
    words.push(...data.match(/[A-Za-z]{2,}/g) ?? []);
  }
  return [[...lab.querySelectorAll("button, select, input, a, summary")].filter(isVisible).length, words.length];
}"""


@pytest.fixture
def lab(cell):
    def open_(code):
        page = cell(code, 1366, 768)
        page.command("filebrowser:activate")
        page.page.locator(".fls[aria-busy=false]").wait_for()
        page.wait_for("b.dataset.seq >= 0")
        page.takes(0)
        return page
    return open_


def train(page):
    number = int(page.data()["run"]) + 1
    page.button("Start").click()
    page.wait_for(f"b.dataset.run == {number} && b.dataset.state === 'done'", 300)
    page.kernel("await lab.wait(300)")


def check_screen(page):
    """Everything is in sight and readable."""
    whole = page.page.locator(".fedlab-lab")
    whole.evaluate("lab => lab.scrollIntoView()")
    page.settle()
    assert page.page.locator(".jp-FileBrowser").bounding_box()["width"] > 200
    assert whole.evaluate(UNREADABLE) == {} and not page.broken
    assert page.page.evaluate(OUT_OF_SIGHT) | {"settings": "fewer in a lesson"} == {"settings": "fewer in a lesson"}


def on_stage(page):
    """The percentages on each client's card: its accuracy, and that in the reference if it is compared."""
    stage, found = page.page.locator(".flb-stage"), []
    for client in range(10):
        stage.hover(position=stage.evaluate(POSITION, client))
        expect(stage.locator(".flb-scene-card")).to_contain_text(f"Client {client}")
        found.append([*map(float, re.findall(r"(\d+\.\d)%", stage.locator(".flb-scene-card").inner_text()))])
    page.page.mouse.move(0, 0)
    expect(stage.locator(".flb-scene-card")).to_be_hidden()
    return found


def recorded(page, round):
    """The accuracy of each client in the selected run, and in its reference."""
    return json.loads(page.kernel(f"print([run.rows[{round}]['client_accuracy'].tolist() "
                                  "for run in (lab.board.runs()[0], lab.board.reference())])"))


def check_stage(page, round, same_clients=True):
    for shown, now, before in zip(on_stage(page), *recorded(page, round), strict=True):
        assert shown == pytest.approx([100 * now, 100 * before][:1 + same_clients], abs=0.051)


def test_six_runs_in_a_row(lab):
    page = lab("import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=6), out='runs-six')\nlab")
    find = page.page.locator
    for choices, name, reference in SIX:
        for menu, entry in choices.items():
            page.set(menu, entry)
        if find(".fls-more").get_attribute("aria-expanded") == "true":
            find(".fls-more").click()
        if choices:
            expect(find(".flb-old .flb-text")).to_contain_text("Settings changed")
        train(page)
        expect(find(".flb-old")).to_have_count(0)
        check_screen(page)
        expect(find(RUN_NAME)).to_have_text([name])
        if reference is None:
            continue
        expect(find(".flb-earlier > option")).to_have_text([re.compile(f"{reference}$")])
        entry = [*choices.values()][-1]
        expect(find(".flb-against")).to_contain_text(re.compile(f"^{entry}"))
        assert page.data()["open"] == ("disparity" if entry == "Reweighing" else "convergence")
        if entry == "Reweighing":
            expect(find(".flb-against [data-good=true]")).to_contain_text("gap")
            continue
        check_stage(page, 6, same_clients=entry != "Dirichlet")
        if entry == "Dirichlet":
            expect(find(".flb-against")).to_contain_text("Clients are not compared")
    assert min(box.bounding_box()["width"] for box in find(".flb-plots .u-over:visible").all()) > 330

    find(".flb-slider").fill("3")
    page.until_in_kernel("lab.board.runs()[0].findings[0]['rounds'] == (3, 3)")
    page.settle()
    check_stage(page, 3)
    first = page.kernel("print(lab._state.history.runs[0].name)").strip()
    page.other_runs("Compare with", first)
    expect(find(".flb-against")).to_contain_text(f"“{first}”")
    check_stage(page, 3, same_clients=False)
    find(".flb-slider").fill("6")
    page.other_runs("Compare with", "all recent runs")
    expect(page.board()).to_have_attribute("data-others", "6,6,6,6,6")
    check_screen(page)
    page.command("apputils:change-theme", theme="JupyterLab Dark")
    expect(page.board()).to_have_attribute("data-theme", "dark")
    page.settle()
    assert serious(page, ".fedlab-lab") == []
    assert NAMELESS.findall(find(".fedlab-lab").aria_snapshot()) == []
    page.command("apputils:change-theme", theme="JupyterLab Light")


@pytest.mark.release
def test_the_tenth_run_has_the_controls_and_the_words_of_the_third(lab):
    page = lab("import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=2), out='runs-ten')\nlab")
    counts = []
    for seed in range(1, 11):
        page.kernel(f"lab.experiment = lab.experiment.changed(seed={seed})")
        train(page)
        page.settle()
        counts.append(page.page.locator(".fedlab-lab").evaluate(FULLNESS))
    # The reference adds its menu and its name. From the third run on, that name has the same number of words.
    _, _, (third_controls, third_words), *_, (controls, words) = counts
    assert controls == third_controls and words <= third_words, counts


@pytest.mark.release
def test_a_choice_without_effect_is_repeated_and_leads_to_its_standard_setting(lab):
    page = lab("import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=5), out='runs-idle')\nlab")
    train(page)
    page.set("Aggregator", "Median")
    train(page)
    page.page.locator(".flb-earlier").select_option(label="Repeat with more seeds")
    page.curves(10)
    expect(page.page.locator(".flb-vary-text")).to_contain_text("over 5 seeds")
    page.button("Back to rounds").press("Enter")
    page.wait_for("b.dataset.vary === 'false'")
    check_screen(page)
    page.page.locator(".flb-offer").press("Enter")
    page.wait_for("b.dataset.run == 4 && b.dataset.state === 'done'", 300)
    expect(page.page.locator(".flb-against [data-good=true]").first).to_be_visible()


def test_a_lesson_has_the_same_lab(lab):
    path, index = [each for each in LABS if each[0].stem == "01_one_model"][-1]
    page = lab("\n".join(statements_of(nbformat.read(path, 4).cells[:index + 1])))
    train(page)
    check_screen(page)
    page.set("Partition", "IID")
    train(page)
    check_screen(page)
    assert not page.page.locator(".fedlab-drawer").count()
    assert "IID" in page.page.locator(".flb-against").inner_text()


def test_the_what_if_panel_of_lesson_11_is_readable(cell):
    page = cell("import fedlab_widgets as fl\nfl.WhatIf.of(fl.run(fl.Experiment(rounds=2), progress=False))", 1366, 768)
    page.command("filebrowser:activate")
    page.page.locator(".fl-what-if .fl-chart").first.wait_for()
    page.settle()
    assert page.page.locator(".fl-what-if").first.evaluate(UNREADABLE) == {}


def test_an_uploaded_table_is_set_up_within_one_screen(lab):
    page = lab("import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=2), out='runs-upload')\nlab")
    page.set("Dataset", "Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.page.locator(".fl-upload").click()
    chooser.value.set_files({"name": "visits.csv", "mimeType": "text/csv", "buffer": CSV.encode()})
    panel = page.page.locator(".fl-your-file")
    expect(panel).to_contain_text("Choose the target: the column to predict.")
    expect(page.button("Use these data")).to_be_disabled()
    page.page.get_by_role("combobox", name="Target").select_option(label="outcome")
    expect(panel).to_contain_text("240 rows were read")
    page.page.locator(".fedlab-lab").evaluate("lab => lab.scrollIntoView()")
    page.settle()
    expect(panel).to_be_in_viewport(ratio=0.99)
    assert panel.evaluate(UNREADABLE) == {}
    page.button("Use these data").click()
    expect(panel).to_have_count(0)
    train(page)
    check_screen(page)


@pytest.mark.release
def test_the_manual_opens_rendered(other_server):
    open_ = other_server(environment={"JUPYTER_CONFIG_PATH": str(Path(folder.__file__).with_name("jupyter"))})
    (other_server.home / "root" / "page.md").write_text("# A heading")
    page = open_("empty", [""], run=False)
    page.page.locator(".jp-DirListing-item", has_text="page.md").dblclick()
    expect(page.page.locator(".jp-MarkdownViewer h1")).to_contain_text("A heading")
