"""Renders a `Chart` as inline SVG with an HTML legend. It follows the page's theme and needs no script or network."""

from __future__ import annotations

import math
import re
from base64 import b64encode
from collections.abc import Callable, Iterable, Sequence
from html import escape
from itertools import groupby, takewhile
from typing import Any

import numpy as np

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
    Point,
    Points,
    Segments,
    Symbol,
    Vectors,
)
from .numbers import number
from .png import png
from .theme import DARK, LIGHT

LETTER, ROW = 6.3, 14   # pixels that a character and a line of text take
MOST_POINTS = 2500      # of all lines together
MOST_TIPS = 400         # larger heat maps have no tooltips, and one path per shade
THINNEST = 0.002        # fraction of the y axis below which a band looks empty: about half a pixel
_DARK = ";".join(f"--fl-{name}:{colour}" for name, colour in DARK.items())
STYLE = (
    "<style>.fl-chart{font-size:12px;line-height:1.4;"
    "color:var(--jp-content-font-color1,var(--vscode-editor-foreground,inherit))}"
    ".fl-chart>div{overflow-x:auto}.fl-chart>div>svg{display:block;width:100%;height:auto}"
    ".fl-chart.fl-chart :is(ul,p){list-style:none;margin:2px 0;padding:0;display:flex;flex-wrap:wrap;gap:0 12px}"
    ".fl-chart li{margin:0;overflow-wrap:anywhere}.fl-chart li svg{display:inline;vertical-align:-3px}"
    f':is([data-jp-theme-light="false"],.vscode-dark,.flb[data-theme="dark"]) .fl-chart{{{_DARK}}}</style>')
SHAPES = {"circle": "m-{r} 0a{r} {r} 0 1 0 {d} 0a{r} {r} 0 1 0-{d} 0", "square": "m-{r}-{r}h{d}v{d}h-{d}z",
          "diamond": "m0-{r}l{r} {r}-{r} {r}-{r}-{r}z", "triangle-up": "m0-{r}l{r} {d}h-{d}z",
          "x": "m-{r}-{r}l{d} {d}m0-{d}l-{d} {d}", "line-ew": "m-{r} 0h{d}"}


def svg(chart: Chart, label: str, width: int = 600, *, scroll: bool = False, css_class: str = "") -> str:
    """The chart as HTML.

    Args:
        chart: What to draw.
        label: What screen readers announce.
        width: The width in pixels at which text has its normal size.
        scroll: On a narrow page, scroll instead of shrinking the text.
        css_class: A class for the SVG element.

    Example:
        >>> from .chart import Axis
        >>> "&lt;b&gt;" in svg(Chart(Axis((0, 1)), Axis((0, 1)), [Line([0, 1], [0, 1], name="<b>")]), "A line")
        True
    """
    frame = _Frame(chart, width)
    marks = "".join(_mark(mark, frame) for mark in chart.marks)
    region = f' tabindex="0" role="group" aria-label="{escape(label)}"' * scroll
    note = f"<p>{escape(chart.note)}</p>" if chart.note else ""
    # The two ignore classes keep MathJax from typesetting names that contain dollar signs.
    return (f'{STYLE}<div class="fl-chart tex2jax_ignore mathjax_ignore" style="max-width:{1.15 * width:.0f}px">'
            f'<div{region}><svg class="{css_class}" viewBox="0 0 {width} {frame.height:.0f}" role="img" '
            f'aria-label="{escape(label)}" font-size="11" fill="currentColor" '
            f'style="min-width:{0.75 * width * scroll:.0f}px">{frame.axes()}{marks}</svg></div>{_legend(chart)}{note}'
            "</div>")


def drawing(chart: Chart, width: int, left: float) -> str:
    """The axes and marks alone, for a larger SVG. The plotting area runs from `left` to `width`."""
    frame = _Frame(chart, width)
    frame.left, frame.wide, frame.up = left, width - left, chart.y.marks(4)
    return frame.axes() + "".join(_mark(mark, frame) for mark in chart.marks)


def img(document: str, attributes: str) -> str:
    """An SVG document as an <img>. An untrusted notebook shows that, but neither inline SVG nor an SVG output."""
    return (f'<img {attributes} style="max-width:100%;background:#fff" '
            f'src="data:image/svg+xml;base64,{b64encode(document.encode()).decode()}">')


def as_images(html: str) -> str:
    """HTML in which the charts and legend swatches that `svg` wrote are images."""
    def converted(found: re.Match[str], attributes: str) -> str:
        return img(f'<svg xmlns="http://www.w3.org/2000/svg" font-family="sans-serif"{found[0][4:]}', attributes)

    html = re.sub(r'(?s)<svg (class="[^"]*") viewBox="0 0 (\d+)[^>]* aria-label=("[^"]*").*?</svg>(?=</div>)',
                  lambda found: converted(found, f'{found[1]} width="{found[2]}" alt={found[3]}'), html)
    return re.sub("<svg .*?</svg>", lambda found: converted(found, 'alt=""'), html)


class _Frame:
    """The plotting area, inside margins that fit the labels of the axes."""

    def __init__(self, chart: Chart, width: int):
        self.chart, x, y = chart, chart.x, chart.y
        self.across, self.up = x.marks(7 if width > 400 else 5), y.marks(6 if width > 400 else 5)
        self.beside = ROW * len(y.side_title.splitlines())
        self.left = 2 + self.beside + 4 * bool(y.title) + (_widest(self.up) + 7 if self.up else 0)
        self.wide = width - self.left - (12 if self.across else 2) - chart.right
        self.tall = chart.height or (self.wide * chart.ratio if chart.equal else 185 if width > 400 else 150)
        if chart.equal and self.tall > 300:
            self.wide, self.tall = self.wide * 300 / self.tall, 300
        self.top = 0.0
        at = sorted(self(v, y.limits[0])[0] for v, _ in self.across)
        self.upright = _widest(self.across) > min(np.diff(at), default=math.inf)
        rows = max((text.count("\n") + 1 for _, text in self.across), default=0)
        self.labels = 4 + (_widest(self.across) if self.upright else ROW * rows)
        room = self.labels + 18 * bool(x.title) + ROW * x.title.count("\n")
        self.top = room if x.top else 8
        self.height = self.top + self.tall + (4 if x.top else room)

    def __call__(self, x: float, y: float) -> Point:
        x, left, right = map(self.chart.x.scaled, (x, *self.chart.x.limits))
        y, low, high = map(self.chart.y.scaled, (y, *self.chart.y.limits))
        return self.left + (x - left) / (right - left) * self.wide, self.top + (high - y) / (high - low) * self.tall

    def axes(self) -> str:
        x, y, drawn = self.chart.x, self.chart.y, []
        for value, text in self.up:
            at = self(x.limits[0], value)[1]
            drawn.append(_text(self.left - 5, at, text, "end"))
            if y.ticks is None:
                drawn.append(f'<path d="M{self.left:.0f} {at:.1f}h{self.wide:.0f}" stroke="#8884"/>')
        edge, away = (self.top, -1) if x.top else (self.top + self.tall, 1)
        for value, text in self.across:
            at = self(value, y.limits[0])[0]
            drawn.append(_text(at, edge + 4 * away, text, "start" if x.top else "end", upright=True) if self.upright
                         else _text(at, edge + away * (3 + ROW * (text.count("\n") + 1) / 2), text))
        title_at = edge + away * (self.labels + 8 + ROW * x.title.count("\n") / 2)
        return "".join([*drawn, _text(self.left + self.wide / 2, title_at, x.title),
                        _text(1 + self.beside / 2, self.top + self.tall / 2, y.side_title, upright=True)])

    def clipped(self, drawn: str, points: Iterable[Point]) -> str:
        """A nested SVG cuts off what leaves the plot; a clip path would need an ID that is unique on the page."""
        if all(-1 <= x - self.left <= self.wide + 1 and -1 <= y - self.top <= self.tall + 1 for x, y in points):
            return drawn
        box = [f"{side:.0f}" for side in (self.left, self.top, self.wide, self.tall)]
        return '<svg x="{}" y="{}" width="{}" height="{}" viewBox="{}">{}</svg>'.format(*box, " ".join(box), drawn)


def _mark(mark: Mark, frame: _Frame) -> str:
    drawn = _titled(mark.name, RENDER[type(mark)](mark, frame))
    return drawn if mark.frame is None else f'<g data-frame="{mark.frame}">{drawn}</g>'


def _line(line: Line, frame: _Frame) -> str:
    most = min(200, max(MOST_POINTS // len(frame.chart.marks), 40))
    at = [frame(*point) for point in _thinned(zip(line.x, line.y, strict=True), most)]
    symbol = line.symbol or ("circle" if len(at) == 1 else None)
    return (frame.clipped(_stroke(_path(at), line, line.width, line.dash), at) * (len(at) > 1)
            + (_symbols(at, symbol, line.size, line) if symbol and at else ""))


def outlined(low: Sequence[float], high: Sequence[float], y: Axis) -> list[bool]:
    """Which points of a band its edge passes through: those where it is not empty, and their neighbours.

    Along an empty stretch of a stack, the edge would read as a curve at the height of the bands beneath.
    """
    least = THINNEST * abs(y.scaled(y.limits[1]) - y.scaled(y.limits[0]))
    is_thick = [abs(y.scaled(top) - y.scaled(bottom)) > least for bottom, top in zip(low, high, strict=True)]
    return [any(is_thick[max(i - 1, 0):i + 2]) for i in range(len(is_thick))]


def _band(band: Band, frame: _Frame) -> str:
    known = _thinned(zip(band.x, band.low, band.high, strict=True), 200)
    upper, lower = [frame(x, high) for x, _, high in known], [frame(x, low) for x, low, _ in known]
    if len(known) == 1:
        return _stroke(_path(upper + lower), band, 10, opacity=band.opacity)
    edge = ""
    if band.edge is not None:
        shown = outlined([low for _, low, _ in known], [high for *_, high in known], frame.chart.y)
        path = "".join(_path(upper[i] for i in stretch)
                       for is_shown, stretch in groupby(range(len(upper)), shown.__getitem__) if is_shown)
        edge = _stroke(path, band, 1.5, band.edge, opacity=1) if path else ""
    return frame.clipped(_fill(_path(upper + lower[::-1]), band.colour, band.opacity) + edge, upper + lower)


def _points(points: Points, frame: _Frame) -> str:
    at = [frame(*point) for point in zip(points.x, points.y, strict=True)]
    if points.values is not None:
        shapes = [_outline([point], points.symbol, points.size) for point in at]
        drawn = [_fill(shape, "card", 1) + _fill(shape, *frame.chart.shades.paint(value), outline="ink")
                 for shape, value in zip(shapes, points.values, strict=True)]
    elif points.tips:
        drawn = [_symbols([point], points.symbol, points.size, points, points.hollow) for point in at]
    else:
        return _symbols([point for point in at if math.isfinite(sum(point))], points.symbol, points.size, points,
                        points.hollow)
    return "".join(map(_titled, points.tips or [""] * len(at), drawn))


def _segments(segments: Segments, frame: _Frame) -> str:
    pairs = [[frame(*end) for end in pair] for pair in segments.pairs]
    return frame.clipped(_stroke("".join(map(_path, pairs)), segments, segments.width, segments.dash),
                         (end for pair in pairs for end in pair))


def _arrow(arrow: Arrow, frame: _Frame) -> str:
    start, end = np.array([frame(*arrow.start), frame(*arrow.end)])
    length = np.hypot(*(end - start))
    if length < 26:   # the markers touch
        return ""
    way = (end - start) / length
    tip, side = end - 10 * way, 4.5 * np.array([-way[1], way[0]])
    head = _fill(_path([tip, tip - 9 * way + side, tip - 9 * way - side]), arrow.colour, 1)
    return f'<g class="fl-arrow">{_stroke(_path([start + 8 * way, tip - 7 * way]), arrow, 2.5)}{head}</g>'


def _vectors(vectors: Vectors, frame: _Frame) -> str:
    start = frame(*vectors.start)
    return "".join(_titled(tip, _vector(vectors, start, frame(*end)), ' class="fl-vector"' if tip else "")
                   for end, tip in zip(vectors.ends, vectors.tips or [""] * len(vectors.ends), strict=True))


def _vector(vectors: Vectors, start: Point, end: Point) -> str:
    length = math.dist(start, end)
    if length < 1:
        return _symbols([end], "circle", 2 * vectors.width + 2, vectors, vectors.hollow)
    head = min(vectors.head, max(length, 0.6 * vectors.head))
    (x, y), dx, dy = end, head * (end[0] - start[0]) / length, head * (end[1] - start[1]) / length
    corners = _path([end, (x - dx - 0.42 * dy, y - dy + 0.42 * dx), (x - dx + 0.42 * dy, y - dy - 0.42 * dx)]) + "z"
    shaft = _path([start, (x - dx, y - dy) if length > head else start])
    if vectors.hollow:
        return _stroke(shaft, vectors, 0.8, (3, 2)) + _fill(corners, "card", 1, outline=vectors.colour)
    return _stroke(shaft, vectors, vectors.width, vectors.dash) + _fill(corners, vectors.colour, vectors.opacity)


def _boxes(boxes: Boxes, frame: _Frame) -> str:
    return "".join(
        _titled(tip, _fill(_rectangle(frame(left, y - boxes.height / 2), frame(right, y + boxes.height / 2)),
                           boxes.colour, opacity, outline=boxes.colour))
        for (left, right, y, opacity), tip in zip(boxes.boxes, boxes.tips, strict=True))


def _bars(bars: Bars, frame: _Frame) -> str:
    earlier = takewhile(lambda mark: mark is not bars, frame.chart.marks)
    base = np.sum([[0] * len(bars.heights), *(mark.heights for mark in earlier if isinstance(mark, Bars))], axis=0)
    return _fill("".join(_rectangle(frame(x - 0.42, base[x]), frame(x + 0.42, base[x] + height))
                         for x, height in enumerate(bars.heights) if height), bars.colour, bars.opacity)


def _cells(cells: Cells, frame: _Frame) -> str:
    painted = [(i, j, frame.chart.shades.paint(v)) for i, row in enumerate(cells.values) for j, v in enumerate(row)
               if v is not None]
    if len(painted) <= MOST_TIPS:
        return "".join(_titled(cells.tips[i][j] if cells.tips else "", _fill(_rectangle(
            frame(j - 0.485, cells.top + i - 0.485), frame(j + 0.485, cells.top + i + 0.485)), *paint))
            for i, j, paint in painted)
    paths: dict[tuple[str, float], list[str]] = {}
    for i, j, paint in painted:
        paths.setdefault(paint, []).append(f"M{j} {i}h1v1h-1z")
    (x, y), (right, below) = frame(-0.5, cells.top - 0.5), frame(0.5, cells.top + 0.5)
    return (f'<g transform="translate({x:.1f} {y:.1f}) scale({right - x:.4f} {below - y:.4f})">'
            f'{"".join(_fill("".join(path), *paint) for paint, path in paths.items())}</g>')


def _contours(contours: Contours, frame: _Frame) -> str:
    (left, low), (right, high) = frame(contours.x[0], contours.y[0]), frame(contours.x[-1], contours.y[-1])
    drawn, labels = [_fill(_rectangle((left, low), (right, high)), contours.colour, contours.layer)], []
    for level in contours.levels:
        at = [frame(*point) for point in level_line(contours, level)]
        if not at:
            continue
        drawn += [_fill(_path([*at, (right, at[-1][1]), (right, high), (at[0][0], high)]), contours.colour,
                        contours.layer), _stroke(_path(at), Mark(opacity=0.45), 1)]
        length = np.r_[0, np.hypot(*np.diff(at, axis=0).T).cumsum()]
        if length[-1] > 60:
            x, y = at[int(np.abs(length - length[-1] / 2).argmin())]
            labels.append(_text(x, y, format(level, contours.format), plate=True))
    return "".join(drawn + labels)


def level_line(contours: Contours, level: float) -> list[Point]:
    """The contour from the upper left to the lower right. It crosses each row and column of the grid at most once."""
    x, y, z = contours.x, contours.y, contours.z
    at = [(np.interp(level, z[i, j:j + 2], x[j:j + 2]), y[i])
          for i, j in np.argwhere((z[:, :-1] < level) & (z[:, 1:] >= level))]
    at += [(x[j], np.interp(level, z[i:i + 2, j], y[i:i + 2]))
           for i, j in np.argwhere((z[:-1] < level) & (z[1:] >= level))]
    return sorted(at, key=lambda point: (point[0], -point[1]))


def _image(image: Image, frame: _Frame) -> str:
    (x, y), pixels = image.corner, image.pixels
    (left, top), (right, bottom) = frame(x, y), frame(x + len(pixels[0]), y + len(pixels))
    return (f'<image href="{png([[v * 255 // 99 for v in row] for row in pixels])}" x="{left:.1f}" y="{top:.1f}" '
            f'width="{right - left:.1f}" height="{bottom - top:.1f}" style="image-rendering:pixelated"/>')


def _label(label: Label, frame: _Frame) -> str:
    x, y = frame(*label.at)
    text = _text(x + label.shift[0], y - label.shift[1], label.text, label.anchor, label.bold, label.plate,
                 label.upright)
    return text if label.colour == "ink" else f'<g style="fill:{_paint(label.colour)}">{text}</g>'


RENDER: dict[type, Callable[[Any, _Frame], str]] = {
    Line: _line, Band: _band, Points: _points, Segments: _segments, Arrow: _arrow, Boxes: _boxes, Cells: _cells,
    Contours: _contours, Image: _image, Label: _label, Vectors: _vectors, Bars: _bars}


def _legend(chart: Chart) -> str:
    entries = [f"{_swatch(_sample(mark), 26)} {escape(mark.name)}"
               + (f": {escape(mark.value)}" if isinstance(mark, Line) and mark.value else "") for mark in chart.legend]
    if (shades := chart.shades).legend:
        steps = "".join(_fill(f"M{6 * i} 2h6v11h-6z", *shades.paint(value))
                        for i, value in enumerate(np.linspace(shades.low, shades.high, 13)))
        entries.append(f"{number(shades.low)} {_swatch(steps, 78)} {number(shades.high)}")
    return f"<ul>{''.join(f'<li>{entry}</li>' for entry in entries)}</ul>" if entries else ""


def _sample(mark: Mark) -> str:
    """A mark in small, for the legend."""
    if isinstance(mark, Points):
        return _symbols([(13, 7)], mark.symbol, min(mark.size, 11), mark, mark.hollow)
    if isinstance(mark, (Line, Segments)):
        symbol = _symbols([(13, 7)], mark.symbol, 7, mark) if isinstance(mark, Line) and mark.symbol else ""
        return _stroke("M1 7h24", mark, mark.width, mark.dash) + symbol
    if isinstance(mark, Vectors):
        return _vector(mark, (1, 7), (25, 7))
    if isinstance(mark, Boxes):
        return _fill("M4 2h18v10H4z", mark.colour, max(box[3] for box in mark.boxes), outline=mark.colour)
    edge = _stroke("M1 2h24", mark, 1.5, mark.edge, 1) if isinstance(mark, Band) and mark.edge is not None else ""
    return _fill("M1 2h24v11H1z", mark.colour, mark.opacity) + edge


def _swatch(drawn: str, width: int) -> str:
    return f'<svg width="{width}" height="14" aria-hidden="true">{drawn}</svg>'


def _paint(colour: str) -> str:
    if colour.startswith("#"):
        return colour
    if colour == "card":
        return "var(--jp-layout-color0,var(--fl-card,#fff))"
    return "currentColor" if colour == "ink" else f"var(--fl-{colour},{LIGHT[colour]})"


def _path(points: Iterable[Any]) -> str:
    return "M" + "L".join(f"{x:.1f} {y:.1f}" for x, y in points)


def _rectangle(a: Point, b: Point) -> str:
    return f"M{a[0]:.1f} {a[1]:.1f}H{b[0]:.1f}V{b[1]:.1f}H{a[0]:.1f}z"


def _outline(at: Iterable[Point], symbol: Symbol, size: float) -> str:
    shape = SHAPES[symbol].format(r=f"{size / 2:.3g}", d=f"{size:.3g}")
    return "".join(f"M{x:.1f} {y:.1f}{shape}" for x, y in at)


def _symbols(at: Sequence[Point], symbol: Symbol, size: float, mark: Mark, hollow: bool = False) -> str:
    if symbol in ("x", "line-ew"):
        return _stroke(_outline(at, symbol, size), mark, 2.5)
    if hollow:
        return _fill(_outline(at, symbol, size), "card", 1) + _stroke(_outline(at, symbol, size), mark, 2)
    if symbol == "circle":   # round caps of empty lines: a third of the bytes for thousands of points
        return _stroke("".join(f"M{x:.1f} {y:.1f}h0" for x, y in at), mark, size, more=' stroke-linecap="round"')
    return _fill(_outline(at, symbol, size), mark.colour, mark.opacity)


def _stroke(path: str, mark: Mark, width: float, dash: Sequence[int] = (), opacity: float | None = None,
            more: str = "") -> str:
    opacity = mark.opacity if opacity is None else opacity
    more += f' stroke-dasharray="{" ".join(map(str, dash))}"' * bool(dash) + f' opacity="{opacity}"' * (opacity < 1)
    return f'<path d="{path}" fill="none" style="stroke:{_paint(mark.colour)}" stroke-width="{width:g}"{more}/>'


def _fill(path: str, colour: str, opacity: float, outline: str = "") -> str:
    edge = f";stroke:{_paint(outline)}" if outline else ""
    return f'<path d="{path}" style="fill:{_paint(colour)}{edge}" fill-opacity="{opacity:.3g}"/>'


def _text(x: float, y: float, text: str, anchor: str = "middle", bold: bool = False, plate: bool = False,
          upright: bool = False) -> str:
    look = (f' transform="rotate(-90 {x:.1f} {y:.1f})"' * upright + ' font-weight="700"' * bold
            + f' style="paint-order:stroke;stroke:{_paint("card")};stroke-width:3;stroke-linejoin:round"' * plate)
    rows = text.split("\n")
    return "".join(f'<text x="{x:.1f}" y="{y + 4 + ROW * (i - (len(rows) - 1) / 2):.1f}" text-anchor="{anchor}"{look}>'
                   f"{escape(row)}</text>" for i, row in enumerate(rows) if row)


def _titled(title: str, drawn: str, more: str = "") -> str:
    return f"<g{more}><title>{escape(title)}</title>{drawn}</g>" if title and drawn else drawn


def _widest(ticks: Sequence[tuple[float, str]]) -> float:
    return LETTER * max((len(row) for _, text in ticks for row in text.split("\n")), default=0)


def _thinned(points: Iterable[tuple[float, ...]], most: int) -> list[tuple[float, ...]]:
    """At most so many of the finite points, with the first and the last among them."""
    known = [point for point in points if math.isfinite(sum(point))]
    return known if len(known) <= most else [known[round(i * (len(known) - 1) / (most - 1))] for i in range(most)]
