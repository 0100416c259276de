"""Several charts as the panels of one plotly figure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from textwrap import fill
from typing import Any

import plotly.graph_objects as go

from .axes import _blank, _legend, literal
from .chart import Chart, titled
from .figure import ROW, keys
from .plotly_figure import plotly_figure

GAP, BELOW = 0.05, 46   # between columns, as a fraction of the width; pixels under a row, for its axis


def plotly_panels(charts: Mapping[str, Chart], across: int = 0, tall: int = 200) -> go.Figure:
    """The charts under their titles, by default up to three across, or two in a printed column. A row has one y axis.
    """
    figure = _joined(charts)
    notes = dict.fromkeys(chart.note for chart in charts.values())
    figure._caption = next(iter(notes)) if len(notes) == 1 else _by_title(charts)
    across = across or (2 if len(charts) == 4 else min(len(charts), 3))
    figure.update_layout(_layout(charts, across, tall, 90), meta={"column": _layout(charts, min(across, 2), 110, 56)})
    return keys(figure, 700, figure.layout.height, 13)


def plotly_stacked(upper: Chart, lower: Chart) -> go.Figure:
    """Two bar charts over one x axis, each under its own legend."""
    figure, below = plotly_figure(upper), plotly_figure(lower)
    figure.add_traces([trace.update(yaxis="y2", legend="legend2") for trace in below.data])
    figure._charts = [upper, lower]
    return figure.update_layout(height=420, yaxis_domain=[0.6, 1], yaxis2=below.layout.yaxis.update(domain=[0, 0.4]),
                                xaxis_anchor="y2", legend2=_legend(0.42))


def plotly_above_panels(main: Chart, panels: Mapping[str, Chart]) -> go.Figure:
    """One wide chart above a row of titled panels that share their y axis and their note."""
    figure, wide = _joined({"": main, **panels}), (1 + GAP) / len(panels)
    for i, title in enumerate(panels):
        figure.layout[f"xaxis{i + 2}"].domain = [i * wide, min((i + 1) * wide - GAP, 1)]
        figure.layout[f"yaxis{i + 2}"].domain = [0, 0.36]
        if i:
            figure.layout[f"yaxis{i + 2}"].update(showticklabels=False, title_text="")
        figure.add_annotation(text=literal(title), x=(i + 0.5) * wide - GAP / 2, y=0.36, xanchor="center",
                              yanchor="bottom")
    figure._caption = _by_title({"Top": main, "Bottom": next(iter(panels.values()))})
    figure.update_annotations(xref="paper", yref="paper", showarrow=False)
    figure.update_layout(height=570, margin_b=BELOW + ROW, yaxis_domain=[0.54, 1], hovermode="closest")
    return keys(figure, 700, figure.layout.height, 13)


def plotly_squares(charts: Mapping[str, Chart], heading: str = "") -> go.Figure:
    """Square charts, each with its own title, axes and note: up to three across, or one in a printed column."""
    across = min(len(charts), 3)
    width, side, characters = (560, 480, 56) if across == 1 else (60 + 290 * across, 220, 30)
    figure = _joined(charts).update_layout(_squares(charts, heading, across, side, characters), width=width,
                                           hovermode="closest", meta={"column": _squares(charts, heading, 1, 250, 44)})
    figure.update_xaxes(title_font_size=12).update_yaxes(title_font_size=12)
    return keys(figure, width, figure.layout.height, 13)


def _by_title(charts: Mapping[str, Chart]) -> str:
    return " ".join(f"{title}: {chart.note}" for title, chart in charts.items() if chart.note)


def _joined(charts: Mapping[str, Chart]) -> go.Figure:
    """The charts on numbered axes that are yet to be placed, with one legend."""
    figure, listed = _blank(), set()
    for i, chart in enumerate(charts.values(), 1):
        panel = plotly_figure(chart)
        for trace in panel.data:
            figure.add_trace(trace.update(xaxis=f"x{i}", yaxis=f"y{i}", legend=None, legendgroup=trace.name,
                                          showlegend=trace.showlegend and trace.name not in listed))
            listed.add(trace.name)
        figure.layout[f"xaxis{i}"] = panel.layout.xaxis.update(anchor=f"y{i}")
        figure.layout[f"yaxis{i}"] = panel.layout.yaxis.update(anchor=f"x{i}")
    figure._charts = titled(charts)   # for `Figure` to draw as SVG
    return figure


def _squares(charts: Mapping[str, Chart], heading: str, across: int, side: int, characters: int) -> dict[str, Any]:
    """The places of squares of `side` pixels, each with room for so many characters in a line."""
    titles = ["\n".join(fill(line, characters) for line in title.splitlines()) for title in charts]
    heading, notes = fill(heading, characters * across), [fill(chart.note, characters) for chart in charts.values()]
    first, above, below = (ROW * max(len(text.splitlines()) for text in texts) + 8
                           for texts in ([heading], titles, notes))
    step = above + side + BELOW + below
    whole = first + math.ceil(len(charts) / across) * step
    layout: dict[str, Any] = {"height": whole + 3 * ROW}
    texts = [{"text": literal(heading), "xref": "paper", "yref": "paper", "y": 1, "yanchor": "top"}]
    for i, (title, note) in enumerate(zip(titles, notes, strict=True)):
        (row, column), wide, n = divmod(i, across), (1 + 2 * GAP) / across, i + 1 if i else ""
        left, top = column * wide, 1 - (first + above + row * step) / whole
        layout[f"xaxis{n}"] = {"domain": [left, min(left + wide - 2 * GAP, 1)], "constraintoward": "left"}
        layout[f"yaxis{n}"] = {"domain": [top - side / whole, top], "constraintoward": "top", "scaleanchor": f"x{n}"}
        panel = {"xref": f"x{n} domain", "yref": f"y{n} domain"}
        texts += [{"text": f"<b>{literal(title)}</b>", "y": 1, "yanchor": "bottom", "yshift": 4, **panel},
                  {"text": literal(note), "y": 0, "yanchor": "top", "yshift": -BELOW, **panel}]
    flush_left = {"x": 0, "xanchor": "left", "align": "left", "showarrow": False}
    return layout | {"annotations": [text | flush_left for text in texts if text["text"]]}


def _layout(charts: Mapping[str, Chart], across: int, tall: int, characters: int) -> dict[str, Any]:
    """The places of panels that are `tall` pixels high, in a figure with room for so many characters in a line."""
    titles = [fill(title, characters // across - 2) for title in charts]
    above = ROW * max(title.count("\n") + 1 for title in titles)
    whole = math.ceil(len(charts) / across) * (above + tall + BELOW) - BELOW
    layout: dict[str, Any] = {"height": whole + BELOW + 3 * ROW, "margin": {"b": BELOW}}
    texts = []
    for i, (title, chart) in enumerate(zip(titles, charts.values(), strict=True)):
        (row, column), wide = divmod(i, across), (1 + GAP) / across
        left, top = column * wide, 1 - (above + row * (above + tall + BELOW)) / whole
        layout[f"xaxis{i + 1}"] = {"domain": [left, min(left + wide - GAP, 1)]}
        layout[f"yaxis{i + 1}"] = {"domain": [max(top - tall / whole, 0), top], "showticklabels": not column,
                                   "title": {"text": "" if column else literal(fill(chart.y.title, tall // 6))}}
        texts.append({"text": literal(title), "x": left + (wide - GAP) / 2, "y": top, "xanchor": "center",
                      "yanchor": "bottom"})
    return layout | {"annotations": [text | {"xref": "paper", "yref": "paper", "showarrow": False} for text in texts]}
