"""The lab beyond JupyterLab: Notebook 7 and Voila, real servers and a real browser, from opening to what-if."""

import csv
import importlib.util
import re
import sys

import pytest

from ..test_dashboard import DASHBOARD, use_the_dashboard

pytestmark = [pytest.mark.browser, pytest.mark.release]
CELLS = ["import fedlab_widgets as fl\nlab = fl.Lab(out='runs')\nlab"]
WIDE = """() => ['html', '.fedlab-lab', '.jp-OutputArea'].map(s => document.querySelector(s))
    .map(e => e.scrollWidth - e.clientWidth)"""
WINDOW = """() => { const a = document.querySelector('.fedlab-lab').closest('.jp-Cell-outputArea');
    return a.scrollHeight - a.clientHeight; }"""
PINNED = "The model did not change. Nobody's prediction changed."


def installed(name: str) -> None:
    if importlib.util.find_spec(name) is None:
        pytest.skip(f"{name} is not installed here: pip install {name}")


def write(root, name: str, cells=CELLS) -> None:
    import nbformat

    note = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(c) for c in cells])
    note.metadata["kernelspec"] = {"name": "python3", "display_name": "Python 3", "language": "python"}
    nbformat.write(note, root / f"{name}.ipynb")


@pytest.fixture
def notebook7(front):
    """open(width) -> a notebook of Notebook 7 whose cell has run."""
    installed("notebook")
    root, open_ = front([sys.executable, "-m", "notebook", *front.open,
                         "--JupyterNotebookApp.expose_app_in_browser=True"])
    write(root, "lab")
    write(root, "dashboard", [DASHBOARD])

    def ran(width=1400, name="lab"):
        page = open_(f"notebooks/{name}.ipynb", width)
        page.ready()
        page.page.get_by_text("import fedlab_widgets").first.wait_for()   # the cells come after the kernel, at times
        page.run_all()
        return shown(page)
    return ran


@pytest.fixture
def voila(front):
    """open(query="", width) -> the lab as Voila serves it; `open.root` is the folder it serves."""
    installed("voila")
    root, open_ = front([sys.executable, "-m", "voila", "{root}", "--Voila.ip=127.0.0.1"], ready="/")
    write(root, "lab")
    write(root, "dashboard", [DASHBOARD])

    def opened(query="", width=1400, name="lab"):
        page = open_(f"voila/render/{name}.ipynb{query}", width)
        page.page.goto(page.url)
        return shown(page)
    opened.root = root
    return opened


def shown(page):
    page.wait_for("b.dataset.seq >= 0")
    return page


def from_start_to_what_if(page, name: str) -> None:
    """A change of the form, a word, a run to its end, and a drag that moves the parts and not the headline."""
    page.open_page("Clients")
    page.page.locator(".flc tbody tr").nth(9).wait_for(timeout=30_000)
    page.button("All settings").click()
    held = page.page.locator(".flc tbody tr").first
    before = held.inner_html()
    page.set("Partition", "Dirichlet")
    page.page.wait_for_function("html => document.querySelector('.flc tbody tr').innerHTML !== html", arg=before)
    page.set("Partition", "By group")
    page.page.wait_for_function("html => document.querySelector('.flc tbody tr').innerHTML === html", arg=before)
    page.more()
    page.page.locator(".fls .fl-word", has_text="Partition").focus()
    page.page.keyboard.press("Enter")
    page.page.get_by_role("dialog", name="what is Partition?").wait_for(timeout=10_000)
    page.page.keyboard.press("Escape")
    page.choose("full speed")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.n === '30'", 180)
    assert page.data()["gaps"] == "0"
    page.open_page("Fairness")
    page.page.get_by_text(PINNED).wait_for(timeout=90_000)
    panel = page.page.locator(".fl-what-if")
    gap = re.search(r"[+−]\d+\.\d\s*percentage points", panel.inner_text())[0]
    panel.get_by_role("button", name="By group", exact=True).click()
    slider = panel.locator("input[type=range]").first
    slider.wait_for(timeout=30_000)
    slider.scroll_into_view_if_needed()
    before, at = panel.locator(".fl-chart").inner_html(), slider.bounding_box()
    for x, press in ((0.5, page.page.mouse.down), (0.02, page.page.mouse.up)):
        page.page.mouse.move(at["x"] + x * at["width"], at["y"] + at["height"] / 2, steps=8)
        press()
    page.page.wait_for_function("was => document.querySelector('.fl-what-if .fl-chart').innerHTML !== was", arg=before)
    assert gap in panel.inner_text()


def test_notebook_7(notebook7):
    page = notebook7()
    cells = page.page.locator(".jp-Cell").count()
    page.button("Examples.*").focus()
    for key in "bdd":
        page.page.keyboard.press(key)
    assert page.page.locator(".jp-Cell").count() == cells
    from_start_to_what_if(page, "notebook7")
    page.output("Saved picture of the last run").wait_for(state="attached", timeout=30_000)
    page.page.locator(".jp-mod-outputsScrolled").wait_for(timeout=30_000)   # Notebook 7 does this to a tall output …
    assert page.page.evaluate(WINDOW) <= 2, "… and the lab is in a small window"
    page.command("apputils:change-theme", theme="JupyterLab Dark")
    page.wait_for("b.dataset.theme === 'dark'", 30)
    assert page.outside == []


def test_notebook_7_in_a_narrow_window(notebook7):
    page = notebook7(480)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    page.open_page("Fairness")
    page.page.get_by_text(PINNED).wait_for(timeout=90_000)
    assert max(page.page.evaluate(WIDE)) <= 2


def test_voila(voila):
    page = voila()
    assert page.page.locator(".jp-InputArea").count() == 0, "Voila shows no code"
    other = voila("?theme=dark", width=480)
    other.wait_for("b.dataset.theme === 'dark'", 30)
    from_start_to_what_if(page, "voila")
    assert other.points() == 0, "every visitor has a kernel of their own"
    assert max(other.page.evaluate(WIDE)) <= 2
    page.open_page("Export")
    page.button("Save the figures").click()
    page.page.get_by_text("a CSV file beside each").wait_for(timeout=120_000)
    assert [*voila.root.glob("runs/*/figures/disparity.*.csv")]
    # Voila's own page asks a CDN for the icons of buttons; the lab asks for nothing.
    assert [url for url in page.outside if "fontawesome" not in url] == []


def test_voila_takes_a_file(voila, tmp_path):
    table = tmp_path / "people.csv"
    with table.open("w", newline="") as file:
        csv.writer(file).writerows([("hours", "sex", "site", "passed"),
                                    *((i % 17, "FM"[i % 2], "abc"[i % 3], ("no", "yes")[i % 5 > 2])
                                      for i in range(600))])
    page = voila()
    page.set("Dataset", "Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files(table)
    page.page.get_by_role("combobox", name="Target").select_option(label="passed")
    page.button("Use these data").click(timeout=60_000)
    page.open_page("Clients")
    page.page.locator(".flc tbody tr").nth(2).wait_for(timeout=60_000)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done' && b.dataset.n === '30'", 120)
    page.open_page("Fairness")
    page.page.get_by_text(PINNED).wait_for(timeout=60_000)




@pytest.mark.parametrize("front_end", ["notebook7", "voila"])
def test_the_dashboard_of_the_tutorial(request, front_end):
    use_the_dashboard(request.getfixturevalue(front_end)(name="dashboard"))

