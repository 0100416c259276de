"""Renders a `Chart` as a plotly figure on white, for interactive use and for export."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import plotly.graph_objects as go

from .axes import _blank, _legend, literal
from .chart import (
    Arrow,
    Axis,
    Band,
    Bars,
    Boxes,
    Cells,
    Chart,
    Contours,
    Image,
    Label,
    Line,
    Mark,
    Points,
    Segments,
    Shades,
    Vectors,
)
from .figure import ROW, keys
from .svg import outlined
from .theme import CARD, INK, LIGHT, SOFT

Traces = list[dict[str, Any]]


def plotly_figure(chart: Chart) -> go.Figure:
    """The chart as a figure whose traces are in the order of its marks.

    Example:
        >>> plotly_figure(Chart(Axis((0, 1)), Axis((0, 1)), [Line([0, 1], [0, 1], name="<b>")])).data[0].name
        '&lt;b&gt;'
    """
    traces = [trace for mark in chart.marks if type(mark) in TRACES for trace in TRACES[type(mark)](mark, chart)]
    annotations = [_label(mark, chart) for mark in chart.marks if isinstance(mark, Label)]
    annotations += [_arrow(mark, chart) for mark in chart.marks if isinstance(mark, Arrow)]
    tick_rows = max((text.count("\n") + 1 for _, text in chart.x.marks()), default=0)
    labels = ROW * (tick_rows + len(chart.x.title.splitlines())) + 14
    above, below = (labels, 8) if chart.x.top else (8, labels)
    plot = chart.height or (min(420, max(560 * chart.ratio, 120)) if chart.equal else None)
    height = None if plot is None else round(plot + above + below + ROW * math.ceil(len(chart.legend) / 3))
    curves = any(isinstance(mark, (Line, Band, Bars)) for mark in chart.marks) and not any(
        getattr(mark, "tips", ()) for mark in chart.marks)
    figure = _blank().add_traces(traces).update_layout(
        xaxis=_axis(chart.x, chart.equal) | {"side": "top" if chart.x.top else "bottom"},
        yaxis=_axis(replace(chart.y, title=chart.y.side_title), chart.equal)
        | ({"scaleanchor": "x"} if chart.equal else {}),
        annotations=annotations, height=height, margin={"t": above, "b": below, "r": 10 + chart.right},
        legend=_legend(), hovermode="x unified" if curves else "closest",
        barmode="overlay" if any(isinstance(mark, Boxes) for mark in chart.marks) else None)
    if bars := next((mark for mark in chart.marks if isinstance(mark, Bars)), None):
        figure.update_layout(barmode="stack", bargap=0.16, xaxis={
            "type": "category", "tickvals": [bars.categories[int(at)] for at, _ in chart.x.ticks or ()] or None,
            "autotickangles": [0, 30, 90]})
    figure._charts = [chart]   # for `Figure` to draw as SVG
    figure._caption = chart.note
    return keys(figure, 700, height or 360, 13).update_layout(showlegend=bool(chart.legend))


def _axis(axis: Axis, equal: bool) -> dict[str, Any]:
    look: dict[str, Any] = {"title": {"text": literal(axis.title)}, "range": [*map(axis.scaled, axis.limits)]}
    if equal:
        look["constrain"] = "domain"
    if axis.log:
        look["type"] = "log"
    if axis.ticks is not None:
        return look | {"tickvals": [at for at, _ in axis.ticks], "ticktext": [literal(text) for _, text in axis.ticks],
                       "showgrid": False, "visible": bool(axis.ticks or axis.title), "autotickangles": [0, -90]}
    if axis.log:
        return look | {"tickvals": [at for at, _ in axis.marks()], "tickformat": "~g",
                       "minor": {"ticks": "outside", "ticklen": 3, "tickcolor": SOFT, "dtick": "D1"}}
    if axis.whole:
        return look | {"tickformat": "d", "dtick": 1 if abs(axis.limits[1] - axis.limits[0]) < 8 else None}
    return look | {"tickformat": ".2~%" if axis.percent else None}


def _colour(name: str, opacity: float = 1.0) -> str:
    code = (LIGHT | {"ink": INK, "card": CARD}).get(name, name)
    return code if opacity == 1 else f"rgba({','.join(str(int(code[i:i + 2], 16)) for i in (1, 3, 5))},{opacity})"


def _stroke(mark: Mark, width: float, dash: Sequence[int] = ()) -> dict[str, Any]:
    return {"color": _colour(mark.colour), "width": width, "dash": ",".join(f"{n}px" for n in dash) or "solid"}


def _scale(shades: Shades) -> list[tuple[float, str]]:
    """The shades mixed with white, since markers must hide the lines behind them."""
    def mixed(value: float) -> str:
        name, opacity = shades.paint(value)
        return "#" + "".join(f"{round(255 + opacity * (int(LIGHT[name][i:i + 2], 16) - 255)):02x}" for i in (1, 3, 5))

    return [(share, mixed(shades.low + share * (shades.high - shades.low))) for share in (0, 0.5, 1)]


def _trace(mark: Mark, tips: Sequence[Any] = (), template: str = "", **fields: Any) -> dict[str, Any]:
    """A trace with the mark's name. On hover it shows its tips or, if it is named, its values in the template."""
    hover: dict[str, Any] = {"hoverinfo": "skip"}
    if tips:
        texts = [literal(tip) if isinstance(tip, str) else [*map(literal, tip)] for tip in tips]
        hover = {"hovertext": texts, "hovertemplate": "%{hovertext}<extra></extra>"}
    elif template and mark.name and mark.hover:
        hover = {"hovertemplate": template}
    return {"type": "scatter", "name": literal(mark.name), "showlegend": bool(mark.name and mark.legend),
            "legendrank": mark.rank, **hover, **fields}


def _number(chart: Chart) -> str:
    return ".1%" if chart.y.percent else ".4~g"


def _line(line: Line, chart: Chart) -> Traces:
    dots = line.symbol or np.isfinite(np.asarray(line.y, float)).sum() == 1
    x, y = list(line.x) or [math.nan], list(line.y) or [math.nan]   # an empty trace would have no legend entry
    return [_trace(line, line.tips, f"%{{y:{_number(chart)}}}", x=x, y=y, mode="lines+markers" if dots else "lines",
                   connectgaps=True, opacity=line.opacity, line=_stroke(line, line.width, line.dash), cliponaxis=False,
                   marker={"size": line.size, "symbol": line.symbol or "circle"})]


def _band(band: Band, chart: Chart) -> Traces:
    x, low, high = np.array([band.x, band.low, band.high], float)
    x, low, high = (values[np.isfinite(low + high)].tolist() for values in (x, low, high))
    if len(x) == 1:
        return [_trace(band, x=x * 2, y=low + high, mode="lines", line=_stroke(band, 10), opacity=band.opacity)]
    area = _trace(band, x=x, y=high, mode="lines", fill="tonexty", fillcolor=_colour(band.colour, band.opacity),
                  line={"width": 0}, template=f"%{{customdata:{_number(chart)}}} to %{{y:{_number(chart)}}}",
                  customdata=low if band.name else None)
    traces = [_trace(Mark(), x=x, y=low, mode="lines", line={"width": 0}), area]
    if band.edge is not None:
        shown, stroke = outlined(low, high, chart.y), _stroke(band, 1.5, band.edge)
        if all(shown):
            area["line"] = stroke
        elif any(shown):   # a trace of its own, because gaps in the area's would distort its fill
            traces.append(_trace(Mark(), x=x, y=np.where(shown, high, np.nan).tolist(), mode="lines", line=stroke))
    return traces


def _points(points: Points, chart: Chart) -> Traces:
    colour, strokes = _colour(points.colour), points.symbol in ("x", "line-ew")
    marker: dict[str, Any] = {
        "symbol": "x-thin" if points.symbol == "x" else points.symbol, "size": points.size, "opacity": points.opacity,
        "color": CARD if points.hollow else colour,
        "line": {"color": colour, "width": 2.5 if strokes else 2 * points.hollow}}
    if points.values is not None:
        shades, values = chart.shades, np.array(points.values, float)
        marker |= {"color": values.tolist() if np.isfinite(values).any() else CARD, "colorscale": _scale(shades),
                   "cmin": shades.low, "cmax": shades.high, "showscale": shades.legend,
                   "colorbar": {"thickness": 12, "outlinewidth": 0}, "line": {"color": INK, "width": 1}}
    return [_trace(points, points.tips, x=list(points.x), y=list(points.y), mode="markers", marker=marker,
                   cliponaxis=False)]


def _segments(segments: Segments, _: Chart) -> Traces:
    x, y = ([v for start, end in segments.pairs for v in (start[k], end[k], None)] for k in (0, 1))
    return [_trace(segments, x=x, y=y, mode="lines", opacity=segments.opacity,
                   line=_stroke(segments, segments.width, segments.dash))]


def _vectors(vectors: Vectors, _: Chart) -> Traces:
    x, y = ([v for end in vectors.ends for v in (vectors.start[k], end[k], None)] or [None] for k in (0, 1))
    colour = _colour(vectors.colour)
    line = _stroke(vectors, 0.8, (3, 2)) if vectors.hollow else _stroke(vectors, vectors.width, vectors.dash)
    heads = {"symbol": "arrow", "angleref": "previous", "size": [0, vectors.head + 3, 0] * len(vectors.ends) or 9,
             "color": CARD if vectors.hollow else colour, "line": {"color": colour, "width": 1}, "opacity": 1}
    return [_trace(vectors, [tip for tip in vectors.tips for _ in range(3)], x=x, y=y, mode="lines+markers",
                   opacity=vectors.opacity, line=line, marker=heads)]


def _boxes(boxes: Boxes, _: Chart) -> Traces:
    left, right, y, opacity = np.array(boxes.boxes).T
    return [_trace(boxes, boxes.tips, type="bar", orientation="h", base=left.tolist(), x=(right - left).tolist(),
                   y=y.tolist(), width=boxes.height, marker={
                       "color": [_colour(boxes.colour, round(share, 2)) for share in opacity.tolist()],
                       "line": {"color": _colour(boxes.colour), "width": 1}})]


def _bars(bars: Bars, _: Chart) -> Traces:
    colour = _colour(bars.colour, bars.opacity)
    pattern = {"shape": bars.pattern, "fgcolor": CARD, "bgcolor": colour, "size": 5, "solidity": 0.2}
    return [_trace(bars, template=f"%{{y:,}} {literal(bars.unit)}", type="bar", x=list(bars.categories),
                   y=list(bars.heights), marker={"color": colour, "line": {"width": 0}, "pattern": pattern})]


def _cells(cells: Cells, chart: Chart) -> Traces:
    shades, gap = chart.shades, int(len(cells.values) <= 40)
    return [_trace(cells, cells.tips, type="heatmap", z=[list(row) for row in cells.values], x0=0, dx=1, y0=cells.top,
                   dy=1, xgap=gap, ygap=gap, zmin=shades.low, zmax=shades.high, colorscale=_scale(shades),
                   showscale=shades.legend, colorbar={"thickness": 12, "outlinewidth": 0}, hoverongaps=False)]


def _contours(contours: Contours, _: Chart) -> Traces:
    low, high, layer = float(contours.z.min()), float(contours.z.max()), _colour(contours.colour, contours.layer)
    return [_trace(contours, contours.tips, type="contour", x=contours.x, y=contours.y, z=contours.z, zmin=low,
                   zmax=max(high, low + 1e-9), showscale=False, colorscale=[[0, layer], [1, layer]],
                   line={"color": SOFT, "width": 1, "smoothing": 0},
                   contours={"start": min(contours.levels, default=high), "end": high, "size": contours.step,
                             "showlabels": True, "labelformat": contours.format,
                             "labelfont": {"size": 11, "color": INK}})]


def _image(image: Image, _: Chart) -> Traces:
    return [_trace(image, type="heatmap", z=image.pixels, x0=image.corner[0] + 0.5, dx=1, y0=image.corner[1] + 0.5,
                   dy=1, zmin=0, zmax=99, colorscale=[[0, "#000000"], [1, "#ffffff"]], showscale=False,
                   showlegend=False)]


def _label(label: Label, chart: Chart) -> dict[str, Any]:
    side, text = {"start": "left", "middle": "center", "end": "right"}[label.anchor], literal(label.text)
    x, y = chart.x.scaled(label.at[0]), chart.y.scaled(label.at[1])
    return {"x": x, "y": y, "text": f"<b>{text}</b>" if label.bold else text, "showarrow": False,
            "xanchor": side, "yanchor": "middle", "align": side, "xshift": label.shift[0], "yshift": label.shift[1],
            "textangle": -90 * label.upright, "bgcolor": _colour("card", 0.8) if label.plate else None,
            "font": {"color": _colour(label.colour)}}


def _arrow(arrow: Arrow, chart: Chart) -> dict[str, Any]:
    x, y = chart.x.scaled, chart.y.scaled
    return {"x": x(arrow.end[0]), "y": y(arrow.end[1]), "ax": x(arrow.start[0]), "ay": y(arrow.start[1]), "axref": "x",
            "ayref": "y", "text": "", "arrowhead": 2, "arrowwidth": 2, "arrowcolor": _colour(arrow.colour),
            "standoff": 9, "startstandoff": 8}


TRACES: dict[type, Callable[[Any, Chart], Traces]] = {
    Line: _line, Band: _band, Points: _points, Segments: _segments, Boxes: _boxes, Cells: _cells, Contours: _contours,
    Image: _image, Vectors: _vectors, Bars: _bars}
