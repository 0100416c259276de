"""A lab for everybody: nothing serious for axe, a name for every control, words that open, nothing cut off."""

import json
import re

import pytest

axe_playwright = pytest.importorskip("axe_playwright_python.sync_playwright",
                                     reason="axe-playwright-python is not installed")
pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(rounds=3), out='runs-axe')\nlab"]
PAGES = {"Clients": "32,561", "Selected run": "The model did not change.",   # what each says once it is there
         "Privacy": "What the selected run sent", "Runs": "1 run", "Audit": "",
         "Export": "We used the UCI Adult census data"}
CONTROLS = "button|combobox|textbox|checkbox|radio|slider|spinbutton|searchbox"
NAMELESS = re.compile(rf"^\s*- '?((?:{CONTROLS})(?! \").*)", re.M)
MISNAMED = """() => [...document.querySelectorAll('.fedlab-lab .fl-word')].filter(w => w.labels.length && !w.ariaLabel)
    .map(w => w.textContent)"""   # else its name is that of the label around it, whose title is the whole explanation
SHOWN = """([name, says]) => { const [page, titles] = [...document.querySelector('.fl-pages').children].reverse();
    return titles?.querySelector('.mod-active')?.textContent === name && page.textContent.includes(says); }"""
OUT = """() => { const lab = document.querySelector('.fedlab-lab'), end = lab.getBoundingClientRect().right + 1;
    const own = e => { for (let p = e.parentElement; p && p !== lab; p = p.parentElement)
        if (p.tabIndex === 0 && /auto|scroll/.test(getComputedStyle(p).overflowX)) return true; return false; };
    const cut = e => e.matches('button, label, a, h3, h4, p, li') && e.scrollWidth > e.clientWidth + 1
        && /hidden|clip/.test(getComputedStyle(e).overflowX) && e.clientWidth > 1;
    return [...lab.querySelectorAll('*:not(.flb-sr)')]
        .filter(e => e.checkVisibility() && e.getBoundingClientRect().width)
        .filter(e => cut(e) || (e.getBoundingClientRect().right > end && !own(e)))
        .map(e => `${e.tagName} ${e.className.baseVal ?? e.className}: ${e.textContent.slice(0, 40)}`); }"""


@pytest.fixture(scope="module")
def page(shared_notebook):
    """The lab after a run, for all tests: every line of the settings open."""
    shown = shared_notebook("axe", CELLS, width=2000, height=3000)   # so wide that the stage stays in sight
    shown.button("Start").wait_for(timeout=120_000)
    shown.wait_for("b.dataset.seq >= 0")
    shown.takes(0)
    shown.button("Start").click()
    shown.wait_for("b.dataset.state === 'done'", 180)
    shown.button("All settings").click()
    shown.page.locator(".fl-form .fl-section").first.wait_for()
    shown.page.locator(".fl-form .fl-section").evaluate_all("all => all.forEach(section => section.click())")
    shown.page.wait_for_function("!document.querySelector('.fl-form .fl-section[aria-expanded=false]')")
    shown.page.get_by_role("spinbutton", name="seed").wait_for()
    return shown


def pages(page):
    """Open the pages beneath the plots one after the other; the name of each."""
    for name, says in PAGES.items():
        page.open_page(name)
        page.page.wait_for_function(SHOWN, arg=["Compare" if name == "Runs" else name, says])   # its only page
        yield name


def theme(page, name: str) -> None:
    page.command("apputils:change-theme", theme=name)
    light = "false" if "Dark" in name else "true"
    page.page.wait_for_function("v => document.body.getAttribute('data-jp-theme-light') === v", arg=light)
    page.settle()


def serious(page, where: str) -> list[str]:
    """What axe finds there: rule, how grave, and the first places."""
    found = axe_playwright.Axe().run(page.page, context=where).response["violations"]
    return [f"{v['impact']} {v['id']}: {[n['html'][:120] for n in v['nodes'][:4]]} ({len(v['nodes'])})"
            for v in found if v["impact"] in ("serious", "critical")]


@pytest.mark.parametrize("name", ["JupyterLab Dark", "JupyterLab Light"])
def test_axe_finds_nothing_serious(page, name):
    theme(page, name)
    try:
        found = {"lab": serious(page, ".fedlab-lab")} | {name: serious(page, ".fl-pages") for name in pages(page)}
        page.client(3)
        found["inspector"] = serious(page, ".flb-stage")
        page.page.keyboard.press("Escape")
        for card in ("disparity", "communication", "convergence"):
            page.picture(card)
            found[card] = serious(page, ".flb")
    finally:
        theme(page, "JupyterLab Light")
    assert {where: what for where, what in found.items() if what} == {}


def test_every_control_has_a_name(page):
    found = {"lab": NAMELESS.findall(page.page.locator(".fedlab-lab").aria_snapshot())}
    found |= {name: NAMELESS.findall(page.page.locator(".fl-pages").aria_snapshot()) + page.page.evaluate(MISNAMED)
              for name in pages(page)}
    assert {where: what for where, what in found.items() if what} == {}
    assert page.page.get_by_role("progressbar", name="Progress of the run").get_attribute("aria-valuetext") == (
        "Round 3 of 3")


def test_words_that_have_something_to_say_can_be_opened(page):
    told = json.loads(page.kernel("import json; fields = [field.control for field in lab.form.fields()]\n"
                                  "print(json.dumps([f.description for f in fields if f.description and f.tooltip]))"))
    labels, words = ({*page.page.locator(f".fl-form {what}").all_inner_texts()} for what in (
        ":is(.widget-label, .widget-label-basic):visible", ".fl-word"))
    assert len(labels & {*told}) > 20 and sorted(labels & {*told} - words) == []
    assert {"Speed", "Device", "Forecast"} <= {*page.page.locator(".fedlab-screen .fl-word").all_inner_texts()}


def test_a_word_is_opened_by_keyboard_and_is_called_what_it_says(page):
    page.more()
    word = page.page.locator(".fls").get_by_role("button", name="Rounds", exact=True)
    word.focus()
    page.page.keyboard.press("Enter")
    note = page.page.get_by_role("dialog", name="what is Rounds?")
    note.wait_for()
    page.page.keyboard.press("Tab")
    page.page.keyboard.press("Enter")
    note.get_by_text("Example:").wait_for()
    assert serious(page, ".fl-note") == []
    page.page.keyboard.press("Escape")
    assert note.count() == 0 and word.evaluate("w => w === document.activeElement")


@pytest.mark.parametrize(("width", "sidebar"), [(1920, True), (480, True), (480, False), (320, False)])
def test_nothing_is_cut_off(page, width, sidebar):
    """480 px with the sidebar leaves about 110 px for the lab. Once folded away it stays so: that case comes last."""
    if not sidebar:
        page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    page.page.set_viewport_size({"width": width, "height": 3000})
    page.settle()
    found = {name: page.page.evaluate(OUT) for name in pages(page)}
    assert {where: what for where, what in found.items() if what} == {}
