"""The client table in a real JupyterLab: ticks reach the kernel, keys do no harm, and a narrow page holds it."""

import re

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.slow]
CELL = """import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.client_table import ClientTable
from fedlab_widgets.widgets.form.form import Form
from fedlab_widgets.widgets.state.settings.settings import Settings
from fedlab_widgets.widgets.state.settings.first_screen import change_clients
from fedlab_widgets.widgets.state.settings.partition_preview import Preview
form = Form(Settings(fl.Experiment()))
table = ClientTable(lambda changes: change_clients(form.settings, changes))
def follow(_=None, **how):
    table.show(form.settings.experiment, Preview.of(form.settings.experiment), **how)
form.settings.observe(follow, "experiment")
follow()
table"""


def kernel(page, code: str) -> str:
    return page.kernel(code).strip()


def opened(cell, **how):
    page = cell(CELL, **how)
    page.page.locator(".flc tbody tr").first.wait_for(timeout=120_000)
    return page


def box(page, name):
    return page.page.get_by_role("checkbox", name=name, exact=True)


def test_ticks_reach_the_kernel_and_come_back(cell):
    page = opened(cell)
    assert page.page.locator(".flc tbody tr").count() == 10
    mix = page.page.locator(".flc-mix").first
    sizes, labels = (kernel(page, f"print(*Preview.of(form.settings.experiment).{what}[0].tolist())").split()
                     for what in ("sizes[None]", "labels"))
    share = round(100 * int(labels[1]) / int(sizes[0]))
    assert f">50K {labels[1]} ({share}%)" in mix.get_attribute("aria-label")
    mix.hover(position={"x": mix.bounding_box()["width"] - 3, "y": 5})
    assert mix.get_attribute("title") == f"client 0: >50K {labels[1]} ({share}%)"
    box(page, "client 3 is included").uncheck()
    page.page.get_by_text("9 of 10 included; none malicious.").wait_for()
    box(page, "client 7 is malicious").check()
    page.page.get_by_text("9 of 10 included; 1 malicious (Sign flipping).").wait_for()
    assert kernel(page, "print(form.settings.experiment.schedule.clients, form.settings.experiment.attack)") == (
        "(0, 1, 2, 4, 5, 6, 7, 8, 9) SignFlip(malicious=(7,))")
    kernel(page, "form.settings.submit({'partition.clients': 5})")
    page.page.get_by_text("4 of 5 included; none malicious.").wait_for()
    assert page.page.locator(".flc tbody tr").count() == 5
    page.page.get_by_role("button", name="Include all").click()
    page.page.get_by_text("All clients included; none malicious.").wait_for()
    assert kernel(page, "e = form.settings.experiment; print(e.schedule.clients, e.attack)") == "None None"


def test_the_last_one_stays_in_and_its_box_says_so(cell):
    page = opened(cell)
    kernel(page, "form.settings.load(form.settings.experiment.changed(**{'schedule.clients': (4,)}))")
    page.page.get_by_text("1 of 10 included").wait_for()
    box(page, "client 4 is included").click()
    page.page.get_by_text("At least one client must participate.").wait_for()
    assert box(page, "client 4 is included").is_checked()


def test_keys(cell):
    page = opened(cell)
    cells = page.page.locator(".jp-Cell").count()
    box(page, "client 0 is included").focus()
    for key in ("ArrowDown", "ArrowDown", "Space", "b", "d", "d"):
        page.page.keyboard.press(key)
    page.page.get_by_text("9 of 10 included").wait_for()
    assert kernel(page, "print(2 in form.settings.experiment.schedule.clients)") == "False"
    assert page.page.locator(".jp-Cell").count() == cells and page.page.locator(".flc").count() == 1
    word = page.page.get_by_role("button", name="Malicious", exact=True)
    word.press("Enter")
    page.page.get_by_role("dialog", name="what is Malicious?").get_by_text(re.compile("Byzantine client")).wait_for()
    page.page.keyboard.press("Escape")
    assert page.page.get_by_role("dialog").count() == 0 and word.evaluate("w => w === document.activeElement")


def test_sorting_and_many_clients(cell):
    page = opened(cell)
    kernel(page, "form.settings.load(fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(clients=300, alpha=0.1)))")
    page.page.get_by_text("200 of 300 clients are shown, the first in this order.").wait_for()
    page.page.get_by_role("button", name="Samples", exact=True).click()
    head = page.page.get_by_role("columnheader", name="Samples")
    page.page.wait_for_function("() => document.querySelector('.flc th[aria-sort=descending]') && "
                                "document.querySelector('.flc tbody[aria-busy=false]')")   # rows out of sight as well
    sizes = [int(text) for text in page.page.locator(".flc-size span").all_inner_texts()]
    assert head.get_attribute("aria-sort") == "descending" and sizes == sorted(sizes, reverse=True)
    assert sizes[0] == int(kernel(page, "print(int(Preview.of(form.settings.experiment).sizes.max()))"))


@pytest.mark.release
def test_the_rows_in_view_are_drawn_first_and_the_others_follow(cell):
    page = opened(cell)
    kernel(page, "form.settings.load(fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=150)))")
    page.page.wait_for_function("() => document.querySelectorAll('.flc tbody tr').length === 150 && "
                                "document.querySelector('.flc tbody[aria-busy=false]')")
    page.button("next").click()
    page.page.wait_for_selector(".flc tbody[aria-busy=false]")
    assert page.page.locator(".flc tbody th:visible").all_inner_texts() == [f"client {i}" for i in range(20, 40)]
    assert page.page.locator(".flc-box").evaluate("b => b.scrollHeight - b.clientHeight") == 0, "it takes the wheel"
    page.page.evaluate("""() => { const body = document.querySelector('.flc tbody'); window.first = null;
        const said = () => [...body.rows].map((r) => r.querySelector('.flc-size span').textContent);
        new MutationObserver(() => { if (body.ariaBusy === 'true') window.first ??= said(); })
            .observe(body, {attributes: true}); }""")
    kernel(page, "form.settings.load(form.settings.experiment.changed("
                 "partition=fl.Dirichlet(clients=150, alpha=0.5, min_rows=0)))")
    page.page.wait_for_function("() => window.first && document.querySelector('.flc tbody[aria-busy=false]')")
    first, sizes = page.page.evaluate("() => window.first"), page.page.locator(".flc-size span").all_inner_texts()
    want = kernel(page, "print(*Preview.of(form.settings.experiment).sizes.tolist())").split()
    assert sizes == want and first != want
    assert first[20:40] == want[20:40]


def test_nothing_overflows_in_a_narrow_window(cell):
    page = opened(cell, width=480)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    kernel(page, "form.settings.load(form.settings.experiment.changed(**{'attack': fl.SignFlip()}));"
                 "follow(accuracy=[0.8 + i / 100 for i in range(10)])")
    page.page.locator(".flc tbody td", has_text="84.0%").wait_for()
    assert too_wide(page) == []
    kernel(page, "table.layout.width = '290px'")   # what is left of a window of 320; JupyterLab itself hides the page
    page.page.wait_for_function("() => document.querySelector('.flc').clientWidth <= 290")
    assert too_wide(page) == []


def too_wide(page) -> list[str]:
    """What sticks out of the widget; the table may, inside its own box."""
    return page.page.evaluate("""() => { const r = document.querySelector('.flc'), b = r.querySelector('.flc-box');
        const end = r.getBoundingClientRect().right + 1;
        return [...r.querySelectorAll('*')].filter((e) => !b.contains(e) || e === b)
            .filter((e) => e.getBoundingClientRect().right > end).map((e) => e.className || e.tagName); }""")


def test_a_partition_that_cannot_be_is_a_sentence_and_no_table(cell):
    page = opened(cell)
    kernel(page, "table.refuse('There are more clients than rows.')")
    page.page.get_by_text("There are more clients than rows.").wait_for()
    region = page.page.get_by_role("region", name="Clients", exact=True)
    assert not region.is_visible() and not page.page.get_by_role("button", name="Include all").is_visible()
    kernel(page, "follow()")
    region.wait_for()
    assert page.page.locator(".flc tbody tr").count() == 10


def test_a_click_shows_who_is_alike_and_sets_up_ifca(cell):
    rotated = "fl.recipe('fedbn').changed(partition=fl.Rotated(turns=4, of=fl.IID(clients=8)))"
    page = cell(CELL.replace("fl.Experiment()", rotated))
    page.page.get_by_role("button", name="client 1", exact=True).click(timeout=120_000)
    page.page.get_by_text("Most similar to client 1").wait_for()
    assert page.page.locator(".flc-alike li button").first.inner_text() == "client 5"
    page.page.get_by_role("button", name="Use them for IFCA").click()
    page.page.get_by_text("The method is IFCA now").wait_for()
    assert kernel(page, "print(form.settings.experiment.local.clusters)") == "(0, 1, 2, 3, 0, 1, 2, 3)"
    page.page.get_by_role("combobox", name="local DP").select_option("1")
    page.page.get_by_text("Noise may hide them.").wait_for()
