"""MkDocs hooks that generate the API reference, the notebooks' pages and their widgets, and link them."""

from __future__ import annotations

import inspect
import json
import os
import re
import sys
from html import escape
from pathlib import Path
from typing import Any

import griffe
import nbformat
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.plugins import event_priority
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url
from pydantic import BaseModel

import fedlab_widgets as fl
from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.course.slides.deck import COMMENT as SLIDE_COMMENT
from fedlab_widgets.course.typeset import as_mathml

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))
from tests.api.write_reference import GENERATORS, api_topics, is_built_in_part  # noqa: E402
from tests.website.saved_labs import Widget, has_widget, pages_of  # noqa: E402

COURSE = ROOT / "notebooks"
DOCS = COURSE / "docs"


def page_of(notebook: Path) -> str:
    page = notebook.relative_to(COURSE).with_suffix(".md")
    return page.as_posix() if page.parts[0] in ("tutorials", "gallery") else f"course/{page.as_posix()}"


# Files outside the manual's folder that become pages of the site.
INCLUDED = {ROOT / "data" / "SOURCES.md": "data-sources.md", COURSE / "README.md": "course/lessons.md",
            COURSE / "gallery" / "recipes.md": "gallery/recipes.md",
            COURSE / "gallery" / "README.md": "gallery/index.md"} | {path: page_of(path) for path in notebooks(COURSE)}
# Classes that public functions return, although `fl` does not export them.
RETURNED = {"Runs": ["studies.sweep.Sweep", "drawing.figure.Figure", "studies.comparison_figure.ComparisonFigure"],
            "Disparity": ["disparity.audit.Audit"]}
OUTPUT = "```{.text .output .no-copy}"   # the fence of printed output, which assets/site.css sets apart from code
# A frame takes its page's height where the browser allows that.
FRAME = """<iframe class="widget" src="{src}" title="Interactive figure" loading="lazy"
 onload="const body = this.contentDocument?.body;
 if (body) new ResizeObserver(() => this.style.height = `${{body.offsetHeight + 4}}px`).observe(body)"></iframe>"""
PRECOMPUTED = {"en": "These runs are precomputed. To train your own, [install the package]({}) and run `fedlab lab`.",
               "de": "Diese Läufe sind vorberechnet. Für eigene [installiere das Paket]({}) und starte `fedlab lab`."}
FRONT = nbformat.v4.new_code_cell("import fedlab_widgets as fl\nfl.Lab()", metadata={"site": {
    "partition": ["by_group", "iid", "dirichlet"], "aggregate": ["mean", "median"],
    "fairness": ["", "reweigh", "fair_thresholds"], "privatise": ["", "private_sgd"]}})
# The names of the only pages whose widgets are trained, such as "index 05_bytes". The others show their pictures.
ONLY = os.environ.get("FEDLAB_SITE_WIDGETS")


class RuntimeDocstrings(griffe.Extension):
    """Show docstrings as `help` does."""

    def on_instance(self, *, obj: griffe.Object, **_: Any) -> None:
        if not obj.docstring:
            return
        text = obj.docstring.value
        # A spec's Args section is built from its fields at import time.
        spec = getattr(sys.modules.get(obj.module.path), obj.name, None) if obj.is_class else None
        if inspect.isclass(spec) and issubclass(spec, BaseModel):
            text = inspect.getdoc(spec) or ""
        obj.docstring.value = as_markdown(text)


def as_markdown(docstring: str) -> str:
    """Fence doctests, and keep shapes such as [C][D] from being read as links."""
    def replace(found: re.Match[str]) -> str:
        if found["doctest"]:
            return f"{found['indent']}```pycon\n{found[0]}\n{found['indent']}```"
        return found["code"] or r"]\["

    return re.sub(r"(?P<doctest>^(?P<indent> *)>>> .*(\n.+)*)|(?P<code>`[^`]+`)|\] ?\[", replace, docstring, flags=re.M)


def slug(title: str) -> str:
    return re.sub(r"\W+", "-", title.lower())


def path_of(value: Any) -> str:
    return f"{value.__module__}.{value.__qualname__}"


def options_of(name: str) -> dict[str, Any]:
    """The heading is the public name. A built-in part's methods only implement the hooks that its base documents."""
    return {"heading": name, "toc_label": name} | ({"members": False} if is_built_in_part(name) else {})


def api_page(title: str, names: list[str]) -> str:
    entries = [f"::: {path_of(getattr(fl, name))}\n    options: {json.dumps(options_of(name))}" for name in names]
    return "\n\n".join([f"# {title}", *entries, *(f"::: fedlab_widgets.{path}" for path in RETURNED.get(title, ()))])


def link_public_names(markdown: str) -> str:
    """Link code such as `fl.Krum` or `aggregate=Krum(f=2)` to the API reference."""
    def replace(code: re.Match[str]) -> str:
        return f"[{code[0]}][{path_of(getattr(fl, code['name']))}]" if code["name"] in fl.__all__ else code[0]

    return re.sub(r"`(fl\.|\w+=\[?)(?P<name>\w+)[^`\n]*`", replace, markdown)


def cell_text(markdown: str) -> str:
    """A notebook's Markdown as the site needs it: formulas as MathML, and Markdown inside `details` declared."""
    def replace(found: re.Match[str]) -> str:
        if found["code"]:
            return found[0]
        mathml = as_mathml(found["block"] or found["inline"], {"display_mode": bool(found["block"])})
        escaped = re.sub(r"[*_\[\]\\]", lambda sign: f"&#{ord(sign[0])};", mathml)
        return f"<span>{escaped}</span>"   # a bare `math` tag would end the paragraph

    markdown = SLIDE_COMMENT.sub("", markdown)
    formulas = r"(?P<code>```.*?```|`[^`\n]+`)|\$\$(?P<block>.+?)\$\$|\$(?P<inline>[^$\n]+)\$"
    return re.sub(formulas, replace, markdown, flags=re.S).replace("<details>", '<details markdown="1">')


def output_text(output: nbformat.NotebookNode) -> str:
    data = output.get("data", {})
    if "image/png" in data:
        about = escape(data.get("text/plain", "Output of the cell"))
        return f'<img alt="{about}" src="data:image/png;base64,{data["image/png"].strip()}">'
    if "text/markdown" in data:
        return cell_text(data["text/markdown"])
    if "text/html" in data:
        # Material styles only tables without a class.
        return "<div>" + re.sub(r"<table [^>]*>", "<table>", data["text/html"]) + "</div>"
    return f"{OUTPUT}\n{output.get('text') or data['text/plain']}\n```"


def widget_uri(page: str, cell: int) -> str:
    return f"widgets/{page.removesuffix('.md').replace('/', '-')}-{cell}.html"


def widgets_of(page: str, cells: list[nbformat.NotebookNode]) -> dict[str, Widget]:
    if ONLY is not None and Path(page).stem not in ONLY.split():
        return {}
    language = "de" if Path(page).parent.name == "de" else "en"
    return {widget_uri(page, i): Widget(cells[:i + 1], language) for i, cell in enumerate(cells) if has_widget(cell)}


def widget_text(page: str, uri: str, widget: Widget) -> str:
    """The frame, and for a lab what its runs are. MkDocs resolves links from the page's file, but not the frame's."""
    frame = FRAME.format(src=get_relative_url(uri, f"{page.removesuffix('.md')}/".removesuffix("index/")))
    if "site" not in widget.cells[-1].metadata:
        return frame
    install = Path(os.path.relpath("getting-started.md", Path(page).parent)).as_posix()
    return f"{frame}\n\n{PRECOMPUTED[widget.language].format(install)}\n{{.precomputed}}"


def notebook_page(path: Path, page: str, widgets: dict[str, Widget]) -> str:
    """A notebook as Markdown, with its saved outputs or its widgets. A widget comes before its code."""
    blocks = []
    for i, cell in enumerate(nbformat.read(path, as_version=4).cells):
        code = f"```python\n{cell.source}\n```"
        if cell.cell_type == "markdown":
            blocks.append(relink(cell_text(cell.source), path, page))
        elif (uri := widget_uri(page, i)) in widgets:
            blocks += [widget_text(page, uri, widgets[uri]), '<details markdown="1"><summary>Code</summary>', code,
                       "</details>"]
        else:
            blocks += [code, *map(output_text, cell.outputs)]
    return "\n\n".join(blocks)


def relink(markdown: str, source: Path, page: str) -> str:
    """Point links that are relative to `source` at the site's pages. Other files of the repository lose their link."""
    def replace(link: re.Match[str]) -> str:
        target = (source.parent / link["file"]).resolve()
        if not target.exists():
            return link[0]   # the strict build reports it
        if target not in INCLUDED and not target.is_relative_to(DOCS):
            return f"{link['text']} (`{target.relative_to(ROOT).as_posix()}`)"
        uri = Path(os.path.relpath(INCLUDED.get(target) or target.relative_to(DOCS), Path(page).parent)).as_posix()
        return f"[{link['text']}]({uri}{link['anchor']})"

    return re.sub(r"\[(?P<text>[^\]]+)\]\((?P<file>[\w./-]+)(?P<anchor>(#[\w-]+)?)\)", replace, markdown)


@event_priority(100)   # before mkdocstrings reads its options
def on_config(config: MkDocsConfig) -> None:
    python = config.plugins["mkdocstrings"].config.handlers["python"]
    python["paths"] = [str(Path(fl.__file__).parents[1])]
    python["options"]["extensions"] = [f"{__file__}:RuntimeDocstrings"]
    reference = next(entry["Reference"] for entry in config.nav if "Reference" in entry)
    api = next(entry["API"] for entry in reference if isinstance(entry, dict) and "API" in entry)
    api += [f"api/{slug(title)}.md" for title in api_topics()]


def on_files(files: Files, config: MkDocsConfig) -> None:
    pages = {f"api/{slug(title)}.md": api_page(title, names) for title, names in api_topics().items()}
    widgets = widgets_of("index.md", [FRONT])
    for source, page in INCLUDED.items():
        if source.suffix == ".ipynb":
            widgets |= widgets_of(page, nbformat.read(source, as_version=4).cells)
            pages[page] = notebook_page(source, page, widgets)
        else:
            text = source.read_text(encoding="utf-8")
            pages[page] = relink(link_public_names(text) if page == "gallery/recipes.md" else text, source, page)
    sys.path.insert(0, str(ROOT))   # for the workers; MkDocs resets the path once it has loaded this file
    for page, text in (pages | pages_of(widgets)).items():
        files.append(File.generated(config, page, content=text))


def on_page_markdown(markdown: str, page: Page, **_: Any) -> str:
    if page.file.generated_by:
        return markdown
    name = page.file.src_uri
    if name == "index.md":
        page.meta["hide"] = ["toc"]   # leaves room for the stage beside the plots
        for uri, lab in widgets_of(name, [FRONT]).items():
            markdown = re.sub(r"!\[.*\]\(assets/lab\.png\)", widget_text(name, uri, lab), markdown)
    if name in (*GENERATORS, "reference/parts.md"):
        markdown = link_public_names(markdown)
    markdown = markdown.replace("```output\n", f"{OUTPUT}\n")
    return relink(markdown, DOCS / name, name)
