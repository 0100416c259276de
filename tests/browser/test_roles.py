"""What a student, a teacher, a researcher and an auditor do first, on a laptop's screen: with today's ipywidgets and
with those of Google Colab."""

import re
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
expect = pytest.importorskip("playwright.sync_api").expect
expect.set_options(timeout=120_000)
# JupyterLab 3 is the last that draws ipywidgets 7. Its version 3.6 needs y-py, which has no build for Python 3.14.
OLDER = ("ipywidgets==7.7.1", "ipykernel==6.17.1", "ipython==7.34.0", "plotly==5.24.1", "anywidget==0.9.21",
         "jupyterlab==3.5.3", "jupyterlab_widgets<2")
# Of 100 women at each branch so many get a loan, and 50 of 100 men: (45 + 40 + 35) / 8 = 15 points fewer.
LOANS = {"Basel": 50, "Bern": 50, "Biel": 50, "Chur": 5, "Lugano": 15, "Olten": 50, "Sitten": 50, "Thun": 10}
BANK = "branch,sex,loan_granted,repaid\n" + "".join(
    f"{branch},{sex},{'yes' if i < loans else 'no'},{'yes' if i % 2 else 'no'}\n"
    for branch, women in LOANS.items() for sex, loans in (("woman", women), ("man", 50)) for i in range(100))


@pytest.fixture(scope="module")
def older_python(tmp_path_factory):
    folder = tmp_path_factory.mktemp("older")
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin/pip", "install", "-q", *OLDER], check=True)
    rest = f"{sysconfig.get_path('purelib')}\n{Path(__file__).parents[2]}"
    (next(folder.glob("lib/python*/site-packages")) / "rest.pth").write_text(rest)
    return str(folder / "bin/python")


@pytest.fixture(params=["today", "ipywidgets 7"])
def lab(request, chromium, tmp_path):
    """lab(arguments) -> its page."""
    if request.param == "today":
        open_ = request.getfixturevalue("notebook")
    else:
        python = request.getfixturevalue("older_python")
        open_ = request.getfixturevalue("other_server")(
            python=python, version=3, kernel=(python, "-m", "ipykernel_launcher", "-f", "{connection_file}"))

    def opened(arguments=""):
        cell = f"import fedlab_widgets as fl\nlab = fl.Lab(out='{tmp_path.name}', {arguments})\nlab"
        page = open_(tmp_path.name, [cell], 1366, 768)
        page.wait_for("b.dataset.seq >= 0")
        page.takes(0)
        return page
    return opened


def run(page):
    before = page.data()["run"]
    page.button("Start").click()
    page.wait_for(f"b.dataset.run > {before} && b.dataset.state === 'done'")


def test_a_student_sees_it_learn_and_finds_a_clients_line(lab):
    page = lab()
    find = page.page.locator
    page.example("Watch it learn")
    expect(find(".flb-small canvas")).to_have_count(6)
    for piece in find(".flb-round, .flb-stage, .flb-tile:visible, .flb-plots, .flb-plane canvas").all():
        expect(piece).to_be_in_viewport(ratio=0.95)   # which a box that clips it would spoil, too
    page.example("Who is treated worse?")
    page.open_page("Clients")
    expect(find(".flc-size").nth(1)).to_be_in_viewport()
    find(".flc-size").nth(1).click()
    expect(page.picture("convergence").locator(".flb-legend")).to_contain_text("client 1")
    expect(find(".fl-pages > .widget-toggle-buttons button")).to_have_text(
        ["Clients", "Fairness", "Privacy", "Compare", "Export"])
    page.button("All settings").click()
    page.button("Show code").click()
    page.page.context.grant_permissions(["clipboard-read"])
    page.button("Copy the code").click()
    assert page.page.evaluate("navigator.clipboard.readText()").strip().endswith("run = fl.run(experiment)")


def test_a_teacher_shows_only_what_the_lesson_needs(lab):
    page = lab("show=('partition', 'aggregate'), fixed={'rounds': 2}, question='Which split is hardest?'")
    find, clients = page.page.locator, page.page.get_by_role("spinbutton", name="clients")
    expect(find(".fedlab-question")).to_have_text("Which split is hardest?")
    expect(find(".fls-field select")).to_have_count(2)
    expect(find(".fl-opens, .fl-pages, .fl-examples")).to_have_count(0)
    clients.click()
    page.page.mouse.wheel(0, 20)
    expect(clients).not_to_be_focused()
    expect(clients).to_have_value("10")
    clients.fill("0")
    clients.press("Tab")
    expect(find(".fls[data-notice=error]")).to_be_visible()
    page.set("Clients", 4)
    page.button("Reset").click()
    expect(clients).to_have_value("10")
    page.more()
    expect(find(".fl-section")).to_have_text([re.compile("Partition: 10 "), re.compile("Aggregator:")])
    run(page)
    expect(find(".flb-round")).to_have_text("Round 2 of 2")
    page.cell("fl.Lab(projector=True)")
    expect(find(".fedlab-projector .flb-buttons button")).to_have_text(["Start", "Step"])


def test_a_researcher_compares_names_opens_and_deletes_runs(lab):
    page = lab("experiment=fl.Experiment(task=fl.Digits(), partition=fl.IID(), rounds=6)")
    find = page.page.locator
    names, ticks = find(".flr tbody .flr-name button"), find(".flr-tick input")
    run(page)
    end = page.kernel("print(f'{100 * lab.run.history.accuracy.iloc[-1]:.1f}'); "
                      "lab.form.settings.submit({'rounds': 2})").strip()
    run(page)
    expect(find(".flb-against")).to_contain_text("2 rounds, round 2 against round 6")
    page.open_page("Runs")
    expect(names).to_have_text(["2 rounds", "6 rounds"])
    ticks.last.click()
    page.button("Rename").click()
    page.page.get_by_label("New name").fill("the long one")
    page.button("Save").click()
    expect(names.last).to_have_text("the long one")
    ticks.first.click()
    expect(find(".flr-compared")).to_contain_text(f"the long one: {end}")
    page.kernel("lab._state.clear(); former = lab")
    page.run_all()   # a new lab, which knows only the folder
    page.until_in_kernel("lab is not former")
    page.wait_for("b.dataset.n == 0 && b.dataset.seq >= 0")
    page.open_page("Runs")
    page.button("the long one").click()
    page.wait_for("b.dataset.n == 6")
    ticks.first.click()
    page.button("Delete").click()
    find(".flr-danger").click()
    expect(names).to_have_text(["the long one"])
    assert page.kernel("print(len(fl.list_runs(lab.out)))").strip() == "1"


def test_an_auditor_reads_first_where_it_happens(lab):
    page = lab()
    find = page.page.locator
    page.open_page("Audit")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files({"name": "bank.csv", "mimeType": "text/csv", "buffer": BANK.encode()})
    for role, column in (("Prediction", "loan_granted"), ("True label", "repaid")):
        page.page.get_by_role("combobox", name=role).select_option(label=column)
    page.page.get_by_text("The predictions are in").wait_for()
    page.button("Run the audit").click()
    expect(find(".fl-finding .lead")).to_have_text(
        "Women get “loan granted: yes” 15.0 points less often than men (95% CI 10.2 to 19.7), and Chur, Thun "
        "and Lugano account for most of it.")
    expect(find(".fl-finding tbody th")).to_have_text(["Chur", "Thun", "Lugano"])
    expect(find(".fl-finding")).to_be_in_viewport(ratio=0.9)
    page.button(r"Summary \(HTML\)").click()
    with page.page.expect_download() as download:
        find(".fl-download").click()
    assert "bank.csv" in download.value.path().read_text("utf-8")
    page.button("What the prediction reveals beyond the client").wait_for()   # no Accordion, which Colab does not draw
