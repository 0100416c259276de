"""A figure beside its numbers, and both as files: whole or not at all, fonts inside, nothing from a network."""

from __future__ import annotations

import asyncio
import base64
import json
import re
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import ThreadPoolExecutor
from html import escape, unescape
from pathlib import Path
from textwrap import wrap
from typing import TYPE_CHECKING

import pandas as pd
import plotly.graph_objects as go

from ..core.errors import BadInput
from ..core.spec.synonyms import MemberHints
from ..core.user_files import write_files
from .axes import literal
from .latex import latex
from .spreadsheet import ENCODING, csv_text
from .svg import svg
from .theme import SOFT

if TYPE_CHECKING:
    from ipywidgets import Widget

STATIC = Path(__file__).parent / "static"
FONT = STATIC / "open_sans" / "open-sans-latin-400-normal.woff2"   # OFL, its licence is beside it
SUFFIXES = (".pdf", ".svg", ".png", ".html")
INCHES = {"column": 3.35, "page": 7.0}
PIXELS, DOTS = 96, 300   # an inch on a page of HTML, and in a PNG
PATIENCE = 60            # seconds for one picture; 3 are usual
ROW = 17                 # pixels of a line of text
CAPTION_WIDTH = 90       # characters


class Figure(MemberHints):
    """A figure that displays itself in a notebook.

    Attributes:
        figure: The Plotly figure.
        data: The plotted values.
        caption: The text that a notebook shows below it. Saved images leave it to your document.
    """

    _hints = "figure"

    def __init__(self, name: str, figure: go.Figure, data: pd.DataFrame):
        self.name, self.figure, self.data = name, figure, data
        self.caption: str = getattr(figure, "_caption", "")

    def __repr__(self) -> str:
        return f"<Figure {self.name}, {len(self.data)} rows of {', '.join(map(str, self.data))}>"

    @property
    def stem(self) -> str:
        """The name as that of a file: metrics, groups and views may contain any character."""
        return re.sub(r"\W+", "_", self.name).strip("_")[:120] or "figure"

    def _repr_mimebundle_(self, include=None, exclude=None) -> dict:
        """The figure where plotly is known (JupyterLab, VS Code), and as SVG everywhere else. No script."""
        figure = json.loads(self._with_caption().to_json())   # NaN becomes null; kernels refuse to send it
        return {"application/vnd.plotly.v1+json": figure | {"config": {"displaylogo": False}},
                "text/html": self._svg(), "text/plain": repr(self)}

    def _with_caption(self) -> go.Figure:
        """A copy for a screen, where there is no document to hold the caption."""
        if not (lines := wrap(self.caption, CAPTION_WIDTH)):
            return self.figure
        figure, room = go.Figure(self.figure), ROW * len(lines) + 4
        below, height = figure.layout.margin.b or 0, (figure.layout.height or 320) + room
        figure.add_annotation(text=literal("\n".join(lines)), font={"color": SOFT, "size": 12}, showarrow=False,
                              xref="paper", x=1, xanchor="right", align="right",
                              yref="paper", y=0, yanchor="top", yshift=-below)
        keys(figure, 700, height, 13)
        return figure.update_layout(height=height, margin_b=below + room, showlegend=self.figure.layout.showlegend)

    def _svg(self) -> str:
        """The charts as they were described, without later edits of `figure`. A user's own figure has only data."""
        table = self.data.to_html(max_rows=30, index=False)
        drawn = "".join(svg(chart, self.name) for chart in getattr(self.figure, "_charts", ()))
        return f"{drawn}<details><summary>Data</summary>{table}</details>" if drawn else table

    def widget(self) -> Widget:
        """The figure as a widget, which can go into a box of ipywidgets. It lacks later edits of `figure`.

        Returns:
            An `ipywidgets.HTML`. Example: `ipywidgets.VBox([slider, run.figure("convergence").widget()])`.
        """
        from ipywidgets import HTML  # scripts do without it

        return HTML(self._svg(), layout={"flex": "1 1 24rem", "min_width": "0"})

    def save(self, path: str | Path, width: str | float = "column") -> Path:
        """Save the figure, and its data beside it: `plot.pdf` gets `plot.pdf.csv`. Saving again replaces both.

        PDF, SVG and PNG (300 dpi) are rendered by a local Chrome or Chromium, in about 3 seconds each. HTML needs no
        browser to save and works offline.

        Args:
            path: A file ending in .pdf, .svg, .png or .html.
            width: "column" (3.35 inches), "page" (7 inches), or 1 to 40 inches. HTML fills its window.

        Returns:
            The path. Example: `run.figure("convergence").save("accuracy.pdf", width="page")`.

        Raises:
            BadInput: For another suffix or width, a missing or read-only folder, a CSV file of that name without its
                figure, or if Chrome is needed and not installed.
        """
        return self._save(Path(path), _inches(width), DOTS)

    def savefig(self, path: str | Path, dpi: float = DOTS, bbox_inches: str = "tight") -> Path:
        """Save the figure as `save` does, but with the arguments of Matplotlib.

        Args:
            path: As in `save`.
            dpi: The resolution of a PNG.
            bbox_inches: Only "tight", since a figure has no spare margins.

        Returns:
            The path. Example: `run.plot("loss").savefig("loss.png", dpi=150)`.
        """
        if not isinstance(dpi, (int, float)) or not 10 <= dpi <= 1200:
            raise BadInput(f"dpi = {dpi!r:.40} must be a number from 10 to 1200")
        if bbox_inches != "tight":
            raise BadInput(f"bbox_inches = {bbox_inches!r:.40} must be 'tight'; for another size, use save's width")
        return self._save(Path(path), INCHES["column"], dpi)

    def to_latex(self, image: str | Path) -> str:
        """A LaTeX figure with the caption, shrunk if it is wider than the text. It needs the package graphicx.

        Args:
            image: The file that `save` wrote, as seen from the document.

        Returns:
            The text. Example: `print(figure.to_latex(figure.save("accuracy.pdf")))`.
        """
        fitted = r"\resizebox{\ifdim\width>\linewidth\linewidth\else\width\fi}{!}"
        picture = rf"\includegraphics{{{Path(image).as_posix()}}}"
        return "\n".join([r"\begin{figure}", r"\centering", f"{fitted}{{{picture}}}",
                          rf"\caption{{{latex(self.caption)}}}", r"\end{figure}", ""])

    def _save(self, path: Path, inches: float, dpi: float) -> Path:
        if path.suffix.lower() not in SUFFIXES:
            raise BadInput(f"path = {str(path)!r} must end in {', '.join(SUFFIXES[:-1])} or {SUFFIXES[-1]}")
        if not path.parent.is_dir():
            raise BadInput(f"path = {str(path)!r}: the folder {str(path.parent)!r} does not exist; create it first")
        kind = path.suffix.lower()[1:]
        if kind == "html":
            self._keep(path, self._html())
        else:
            _pictures([self], kind, inches, lambda figure, picture: figure._keep(path, picture), dpi=dpi)
        return path

    def _keep(self, path: Path, picture: bytes) -> None:
        table, data = path.with_name(f"{path.name}.csv"), csv_text(self.data).encode(ENCODING)
        if table.is_file() and not path.exists() and table.read_bytes() != data:
            raise BadInput(f"path = {str(path)!r}: the figure's data would replace {table.name}, which belongs to no "
                           "figure; move that file, or choose another path")
        write_files({table: data, path: picture})

    def _html(self) -> bytes:
        page = self._with_caption().to_html(include_plotlyjs=True, include_mathjax=False, config={"displaylogo": False})
        face = f"<style>@font-face{{font-family:'Open Sans';src:url(data:font/woff2;base64,{_font()})}}</style>"
        return page.replace("<head>", f"<head><title>{escape(self.name)}</title>{face}", 1).encode()


def save_all(figures: Iterable[Figure], folder: Path, said: Callable[[Figure], None] = lambda figure: None) -> None:
    """Write each figure as PDF into a folder that is there, its numbers beside it, all by one browser; `said` hears
    which figure is next. Raises BadInput as `Figure.save` does; what was written before stays."""
    _pictures(figures, "pdf", INCHES["column"], lambda figure, pdf: figure._keep(folder / f"{figure.stem}.pdf", pdf),
              said)


def drawings(figures: list[Figure], inches: float) -> list[str]:
    """Each figure as the text of an SVG, that wide, all by one browser. Raises BadInput where there is none."""
    drawn: list[str] = []
    if figures:
        _pictures(figures, "svg", inches, lambda figure, picture: drawn.append(picture.decode()))
    return drawn


def _pictures(figures: Iterable[Figure], kind: str, inches: float, keep: Callable[[Figure, bytes], None],
              said: Callable[[Figure], None] = lambda figure: None, dpi: float = DOTS) -> None:
    """Draw the figures one after the other and hand each to `keep`. Raises BadInput where Chrome does not draw."""
    in_chrome(_drawn(figures, kind, inches, keep, said, dpi), kind, "or save it as .html, which needs no browser")


def in_chrome(work: Coroutine, kind: str, way: str):
    """The result of work that makes a file of this kind in Chrome. If Chrome fails, BadInput offers another `way`."""
    from choreographer.errors import BrowserDepsError, BrowserFailedError, ChromeNotFoundError

    with ThreadPoolExecutor(1) as aside:   # a notebook's own thread has a loop already
        try:
            return aside.submit(asyncio.run, work).result()
        except ChromeNotFoundError:
            raise BadInput(f"saving a .{kind} requires Chrome or Chromium, and neither was found; install one (for "
                           f"example with plotly_get_chrome), {way}") from None
        except (BrowserFailedError, BrowserDepsError, TimeoutError) as error:
            why = str(error.args[0])[:120] if error.args else f"no response in {PATIENCE} s"
            raise BadInput(f"Chrome could not render the .{kind} ({why}); try again, {way}") from None


async def _drawn(figures, kind, inches, keep, said, dpi) -> None:
    """By one browser that is closed whatever happens: one that never answers too."""
    from kaleido import Kaleido

    chrome, opened = Kaleido(page_generator=_page()), False
    try:
        for figure in figures:
            said(figure)
            copy = sized(figure.figure, inches)
            options = {"format": kind, "width": copy.layout.width, "height": copy.layout.height,
                       "scale": dpi / PIXELS if kind == "png" else 1}
            async with asyncio.timeout(PATIENCE):
                if not opened:
                    await chrome.open()
                    opened = True
                picture = await chrome.calc_fig(copy, opts=options)
            keep(figure, picture)
    finally:
        await asyncio.wait_for(chrome.close(), 10)


def sized(figure: go.Figure, inches: float) -> go.Figure:
    """A copy for print, that wide: text of 7.5 points (9 on a page), lines a little thinner in a column."""
    narrow = inches < 5
    width = round(inches * PIXELS)
    height = figure.layout.height or round(width * (0.78 if narrow else 0.5))   # a drawer sets it by its rows
    size = 10 if narrow else 12
    own = (figure.layout.meta or {}).get("column", {}) if narrow else {}   # a drawer may lay out its column itself
    copy = go.Figure(figure).update_layout({"width": width, "height": height, "font_size": size, **own})
    copy.for_each_xaxis(lambda axis: axis.title.font.update(size=size))
    copy.for_each_yaxis(lambda axis: axis.title.font.update(size=size))
    return keys(copy, width, copy.layout.height, size)


def keys(figure: go.Figure, width: float, height: float, size: float) -> go.Figure:
    """The names of the lines in rows above the plot, as many beside each other as fit: plotly's own legend would put
    them in columns as wide as the longest. For a figure of that width, height and text size, in pixels."""
    named = sorted((t for t in figure.data if t.name and t.showlegend is not False), key=lambda t: t.legendrank or 0)
    if len(named) < 2 or figure.layout.barmode:   # nothing to tell apart; or two stacks of bars, each with its own
        return figure.update_layout(showlegend=len(named) > 1)
    room, rows, at = width - 62 - (figure.layout.margin.r or 0), [[]], 0.0
    for trace in named:
        wide = 46 + 0.5 * size * len(unescape(trace.name))
        if rows[-1] and at + wide > room:
            rows.append([])
            at = 0.0
        rows[-1].append(trace)
        at += wide
    for i, row in enumerate(rows):
        place = f"legend{i + 1 if i else ''}"
        for trace in row:
            trace.legend = place
        figure.layout[place] = {"orientation": "h", "x": 0, "xanchor": "left", "yref": "container", "yanchor": "top",
                                "y": 1 - (3 + ROW * i) / height, "bgcolor": "rgba(0,0,0,0)", "traceorder": "normal"}
    return figure.update_layout(margin_t=ROW * len(rows) + 10, showlegend=True)


def _inches(width) -> float:
    inches = INCHES.get(width, width) if isinstance(width, str) else width
    if isinstance(inches, bool) or not isinstance(inches, (int, float)) or not 1 <= inches <= 40:
        raise BadInput(f'width = {width!r} is not allowed: expected "column" (3.35 inches), "page" (7), or inches from '
                       "1 to 40")
    return float(inches)


def _font() -> str:
    return base64.b64encode(FONT.read_bytes()).decode()


def _page():
    """The page Chrome draws on: plotly's own script from this machine, our font, no MathJax (it would be fetched)."""
    from kaleido import PageGenerator

    class Page(PageGenerator):
        def generate_index(self):
            script = f'const FONT = "{_font()}";\n{(STATIC / "export.js").read_text(encoding="utf-8")}'
            return super().generate_index().replace("</head>", f"<script>{script}</script></head>", 1)

    return Page(mathjax=False)
