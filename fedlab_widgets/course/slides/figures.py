"""The figures of a lesson for its slides: pictures, or plotly's own drawings where no browser makes pictures."""

from __future__ import annotations

import base64
from html import escape

import pandas as pd
import plotly.graph_objects as go
from plotly.offline import get_plotlyjs

from ...core.errors import BadInput
from ...drawing.figure import Figure, drawings, sized
from .shown import Shown

ALONE, BESIDE = (5.0, 330), (3.35, 265)   # inches and pixels of a figure, which a slide makes nearly twice as large


def drawn(slides: list[list[Shown]]) -> tuple[dict[int, str], str]:
    """Each figure as HTML, by the id of what was shown, and the script that they need, if any. slides: what each of
    them shows."""
    found: dict[int, str] = {}
    script = ""
    figures = [[one for one in shown if one.figure] for shown in slides]
    for inches, height in (ALONE, BESIDE):
        ones = [one for some in figures if (len(some) > 1) == (inches == BESIDE[0]) for one in some]
        plots = [Figure(one.code, _plot(one, height), pd.DataFrame()) for one in ones]
        try:
            pictures = [_picture(plot, svg) for plot, svg in zip(plots, drawings(plots, inches), strict=True)]
        except BadInput:   # no Chrome or Chromium: whichever browser opens the page draws them there
            pictures = [_live(plot, inches) for plot in plots]
            script = f"<script>{get_plotlyjs()}</script>\n"
        found |= {id(one): picture for one, picture in zip(ones, pictures, strict=True)}
    return found, script


def _plot(one: Shown, height: int) -> go.Figure:
    assert one.figure is not None
    figure = go.Figure({"data": one.figure["data"], "layout": one.figure["layout"]})
    if figure.layout.margin.r is None and figure.layout.template.layout.margin.r is None:
        figure.update_layout(margin={"l": 8, "r": 10, "b": 8})   # Plotly's wide defaults would wrap the legend's rows
    return figure.update_layout(height=figure.layout.height or height)


def _picture(plot: Figure, svg: str) -> str:
    address = f"data:image/svg+xml;base64,{base64.b64encode(svg.encode()).decode()}"
    return f'<img src="{address}" alt="{escape(plot.name)}">'


def _live(plot: Figure, inches: float) -> str:
    html = sized(plot.figure, inches).to_html(config={"staticPlot": True}, include_plotlyjs=False,
                                              include_mathjax=False, full_html=False)
    return f'<div class="live" role="img" aria-label="{escape(plot.name)}">{html}</div>'
