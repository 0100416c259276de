"""Describes a figure that was drawn directly in Plotly as charts, so that it can be shown without a script."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from dataclasses import replace
from html import unescape
from typing import Any

import numpy as np
import plotly.graph_objects as go

from .chart import COLOURS, SYMBOLS, Axis, Band, Chart, Label, Line, Mark, Points, Segments, Symbol
from .theme import CARD, INK, LIGHT

NAMES = {code: name for name, code in LIGHT.items()} | {INK: "ink"}


def charts(figure: go.Figure) -> Iterator[Chart]:
    """One chart per subplot, with its lines, markers, stacked bars and annotations."""
    for across, up in dict.fromkeys((trace.xaxis or "x", trace.yaxis or "y") for trace in figure.data):
        traces = [trace for trace in figure.data if (trace.xaxis or "x", trace.yaxis or "y") == (across, up)]
        x, y = figure.layout[f"xaxis{across[1:]}"], figure.layout[f"yaxis{up[1:]}"]
        if x.type == "category":
            heights = np.cumsum([np.zeros(len(traces[0].x)), *(trace.y for trace in traces)], 0)
            marks: list[Mark] = [
                Segments([((j, low), (j, high)) for j, (low, high) in enumerate(heights[i:i + 2].T)],
                         width=420 / len(trace.x), name=_text(trace.name), colour=COLOURS[i % len(COLOURS)])
                for i, trace in enumerate(traces)]
            clients = replace(_axis(x, []), limits=(-0.5, heights.shape[1] - 0.5), whole=True)
            yield Chart(clients, _axis(y, [0, heights.max()]), marks)
            continue
        xs = [np.log10(np.asarray(t.x, float)) if x.type == "log" else np.asarray(t.x, float) for t in traces]
        marks = [mark for trace, at in zip(traces, xs, strict=True) for mark in _marks(trace, at)]
        marks += [Segments([((line.x0, y.range[0]), (line.x0, y.range[1]))], colour="soft")
                  for line in figure.layout.shapes if line.x0 == line.x1 and y.range]
        notes = figure.layout.annotations
        marks += [Label((note.x, note.y), _text(note.text), "start") for note in notes if note.xref == across]
        extent = [end[0] for mark in marks if isinstance(mark, Segments) for pair in mark.pairs for end in pair]
        title, *remarks = (x.title.text or "").split("<br>")
        remarks += [note.text for note in notes if note.xref == f"{across} domain"]
        axis = replace(_axis(x, [*np.concatenate(xs), *extent]), title=_text(title))
        if beside := [note for note in notes if note.xref == "paper" and note.yref != "paper"]:   # a column of values
            left, right = axis.limits
            axis = replace(axis, limits=(left, right + 0.2 * (right - left)), ticks=axis.marks())
            marks += [Label((right, note.y), _text(note.text), "start") for note in beside]
        yield Chart(axis, _axis(y, [v for trace in traces for v in trace.y]), marks,
                    height=19 * len(y.ticktext) if y.ticktext else None, equal=bool(y.scaleanchor),
                    note=" · ".join(map(_text, remarks)))


def _marks(trace: Any, at: Any) -> Iterator[Mark]:
    x, y, marker = at.tolist(), list(trace.y), trace.marker
    colour = trace.line.color or (marker.line.color if marker.color == CARD else marker.color)
    look: dict[str, Any] = {"colour": NAMES.get(str(colour).lower(), "soft"),
                            "name": "" if trace.showlegend is False or not x else _text(trace.name)}
    symbol: Symbol = marker.symbol if marker.symbol in SYMBOLS else "circle"
    if trace.error_x.array is not None:
        ends = zip(at - trace.error_x.arrayminus, at + trace.error_x.array, y, strict=True)
        yield Segments([((low, v), (high, v)) for low, high, v in ends])
    if trace.fill:
        yield Band(x, y[:1] * len(y), y, opacity=0.25)
    elif "lines" in trace.mode:
        yield Line(x, y, trace.line.width or 2, re.findall(r"(\d+)px", trace.line.dash or ""),
                   symbol if "markers" in trace.mode else None, opacity=0.25 if (trace.line.width or 0) > 4 else 1,
                   **look)
    elif "markers" in trace.mode:
        yield Points(x, y, symbol, hollow=marker.color == CARD, **look)
    if "text" in trace.mode:
        yield from (Label((a, b), _text(text), shift=(0, 9)) for a, b, text in zip(x, y, trace.text, strict=True))


def _axis(axis: Any, values: list[float]) -> Axis:
    title, percent = _text(axis.title.text), "%" in (axis.tickformat or "")
    low, high = axis.range or Axis.around(values, percent=percent).limits
    ticks = [*zip(axis.tickvals, map(_text, axis.ticktext), strict=True)] if axis.ticktext else None
    if axis.type == "log":
        low, high = math.floor(low), math.ceil(high)
        ticks = [(power, f"{10.0 ** power:g}") for power in range(low, high + 1)]
    return Axis((low, high), title, ticks, percent)


def _text(html: str | None) -> str:
    return unescape(re.sub(r"<[^>]*>", "", (html or "").replace("<br>", " ")))
