"""Run the lessons in JupyterLab, unsolved, and store their outputs. The tag "folded" hides one until it is opened."""

import io
import re
from argparse import Namespace
from collections.abc import Callable
from html import escape
from pathlib import Path

import nbformat
from bs4 import BeautifulSoup
from nbformat import NotebookNode
from nbformat.v4 import new_output
from PIL import ImageOps
from playwright.sync_api import Locator

from fedlab_widgets.course import typeset
from fedlab_widgets.course.teacher import asked_in

from ..browser.page import Page
from ..stored_png import decoded, small_png
from .environment import in_jupyterlab, language_of
from .outputs import image_output, printed_output, table_output
from .questions import NAMES

WIDGET = "application/vnd.jupyter.widget-view+json"
OUTPUT = ".jp-OutputArea-output"
PLOTLY = "application/vnd.plotly.v1+json"
CAPTION = {"en": "*A picture. In Jupyter, it is interactive.*", "de": "*Ein Bild. In Jupyter ist es interaktiv.*"}
SUMMARY = {"en": "Result (open after answering)", "de": "Ergebnis (erst nach dem Antworten öffnen)"}


def framed(png: bytes) -> NotebookNode:
    """A screenshot with a white margin, for dark pages. Only a large one loses colours: pale fills would vanish."""
    image, saved = ImageOps.expand(decoded(png), 10, "white"), io.BytesIO()
    image.save(saved, "png", optimize=True)
    return image_output(small_png(image) if saved.tell() > 30_000 else saved.getvalue())


def pictured(output: dict, page: Page, shown: Locator, language: str) -> list[NotebookNode]:
    data = output["data"]
    if "fl-what-if-still" in "".join(data.get("text/html", "")):   # it is hidden beneath the live panel
        return []
    drawing = shown.locator(".js-plotly-plot, .fl-playground, .fl-chart, canvas, img, svg").first
    if WIDGET not in data:   # a widget may be all text
        drawing.wait_for(timeout=120_000)
    shown.evaluate("e => e.scrollIntoView({block: 'center'})")
    page.settle()
    is_whole = drawing.count() and drawing.evaluate("e => e.tagName == 'DIV'")
    picture = framed((drawing if is_whole else shown).screenshot())
    label = re.search(r'aria-label="([^"]+)"', "".join(data.get("text/html", "")))
    picture.data["text/plain"] = label[1] if label else "Picture of the cell's output"
    return [picture, new_output("display_data", {"text/markdown": CAPTION[language]})] if WIDGET in data else [picture]


def without_style(html: str) -> str:
    soup = BeautifulSoup(html, "html.parser")
    for element in soup.select("style, script"):
        element.decompose()
    for element in soup.select("*"):
        element.attrs = {name: value for name, value in element.attrs.items() if name in ("colspan", "rowspan")}
    return str(soup)


def static(output: dict, page: Page, shown: Locator, language: str) -> list[NotebookNode]:
    """What is kept of an output, which the page shows in `shown`."""
    if output["output_type"] == "stream":
        return [printed_output(output)] if output["name"] == "stdout" else []
    data = output.get("data", {})
    html, text = ("".join(data.get(kind, "")) for kind in ("text/html", "text/plain"))
    if text in ("Output()", "") and PLOTLY not in data:
        return []   # what is left of a progress bar
    if {WIDGET, PLOTLY, "image/png", "image/svg+xml"} & {*data} or re.search(r"<(svg|img)\b", html):
        return pictured(output, page, shown, language)
    if html.startswith("<div>") and 'class="dataframe"' in html:
        return [table_output(html)]
    return [new_output("display_data", {"text/html": without_style(html)} if html else {"text/plain": text})]


def as_html(output: NotebookNode) -> str:
    data = output.get("data", {"text/plain": output.get("text")})
    if "image/png" in data:
        return f'<img alt="{escape(data["text/plain"])}" src="data:image/png;base64,{data["image/png"]}">'
    if "text/markdown" in data:
        return typeset.html(data["text/markdown"])
    return data.get("text/html") or f"<pre>{escape(data['text/plain'])}</pre>"


def folded(outputs: list[NotebookNode], language: str) -> NotebookNode:
    """A collapsed output of JupyterLab would show its first line, and GitHub ignores that it is collapsed."""
    html = f"<details><summary>{SUMMARY[language]}</summary>{''.join(map(as_html, outputs))}</details>"
    return new_output("display_data", {"text/html": html})


def store_outputs(path: Path, notebook: Callable[..., Page]) -> None:
    note, language, errors = nbformat.read(path, as_version=4), language_of(path), []
    page = notebook(path.stem, [""], width=960, height=1100, run=False)
    page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    for cell in note.cells:
        if cell.cell_type != "code" or asked_in(cell.source):
            continue
        outputs = page.outputs_of(cell.source)
        errors += [one for one in outputs if one["output_type"] == "error" or one.get("name") == "stderr"]
        if "fl.Lab(" in cell.source:
            continue
        shown = page.page.locator(".jp-Cell.jp-mod-active .jp-OutputArea").first.locator("> .jp-OutputArea-child")
        cell.outputs = [kept for i, output in enumerate(outputs)
                        for kept in static(output, page, shown.nth(i).locator(OUTPUT).first, language)]
        if cell.outputs and "folded" in cell.metadata.get("tags", ()):
            cell.outputs = [folded(cell.outputs, language)]
    nbformat.write(note, path)
    assert not errors, errors
    assert not page.broken and not page.outside


def write(names: list[str], options: Namespace) -> None:
    for name in names:
        with in_jupyterlab(name) as notebook:
            store_outputs(NAMES[name], notebook)
