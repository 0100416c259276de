"""A chart as data: two axes and a list of marks. `svg.py` and `plotly_figure.py` render it.

All text is plain, with "\\n" for a line break; each renderer escapes it. Positions are in the units of the axes, sizes
in pixels, and colours are keys of `theme.LIGHT`, "ink", or a hexadecimal code for both themes.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from textwrap import fill
from typing import Any, Literal

Point = tuple[float, float]
Tick = tuple[float, str]
Symbol = Literal["circle", "square", "diamond", "triangle-up", "x", "line-ew"]

COLOURS = ("blue", "vermillion", "green", "purple", "orange", "sky", "soft", "yellow")
DASHES = ((), (7, 3), (2, 3), (9, 3, 2, 3), (4, 2), (1, 3), (12, 4), (6, 2, 1, 2))
SYMBOLS: tuple[Symbol, ...] = ("circle", "square", "diamond", "triangle-up", "x")
BEHIND_TEXT = 0.58   # the strongest shade on which the page's text colour has a contrast of 4.5 in both themes


@dataclass(frozen=True)
class Axis:
    """An axis from `limits[0]` to `limits[1]`, which may be descending.

    Args:
        ticks: Positions and labels. None places round numbers with grid lines; () hides the axis.
        percent: Label fractions as percentages.
        whole: Place ticks at integers only.
        top: Draw a horizontal axis above the plot.
        log: Use a logarithmic scale.
    """

    limits: tuple[float, float]
    title: str = ""
    ticks: Sequence[Tick] | None = None
    percent: bool = False
    whole: bool = False
    top: bool = False
    log: bool = False

    @classmethod
    def around(cls, values: Iterable[float], title: str = "", percent: bool = False, zero: bool = False) -> Axis:
        """An axis with a margin around the finite values, which includes 0 if `zero` is set.

        >>> Axis.around([0.5, 1.0, math.nan], percent=True).limits
        (0.47, 1.005)
        """
        known = [v for v in values if math.isfinite(v)] + [0.0] * zero or [0.0]
        low, high = min(known), max(known)
        margin = max(0.06 * (high - low), 0.01 * max(abs(high), percent)) or 0.01
        bottom = low - margin if low < 0 else max(low - margin, 0.0)
        return cls((bottom, min(high + margin, 1.005) if percent and high <= 1 else high + margin), title,
                   percent=percent)

    @classmethod
    def between(cls, first: float, last: float, title: str = "", whole: bool = False) -> Axis:
        """An axis without a margin, such as that of the rounds."""
        return cls((first, last if last > first else first + 1), title, whole=whole)

    @classmethod
    def rows(cls, names: Sequence[str], title: str = "") -> Axis:
        """A vertical axis with the names at 0, 1, ... from the top."""
        return cls((len(names) - 0.4, -0.6), title, list(enumerate(names)))

    def scaled(self, value: float) -> float:
        return math.log10(value) if self.log else value

    @property
    def side_title(self) -> str:
        """The title in lines that fit beside the plot."""
        return fill(self.title, 32, max_lines=3, placeholder="…")

    def marks(self, most: int = 6) -> Sequence[Tick]:
        """The given ticks, or round numbers that divide the axis into at most `most` intervals.

        >>> [label for _, label in Axis((0.47, 1.005), percent=True).marks()]
        ['50%', '60%', '70%', '80%', '90%', '100%']
        """
        if self.ticks is not None:
            return self.ticks
        low, high = sorted(self.limits)
        if self.log and high >= 5 * low:   # a shorter axis needs the evenly spaced ticks below
            powers = range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 1)
            powers = powers[::math.ceil(len(powers) / (most + 3))]
            at = [k * 10.0 ** power for power in powers for k in ((1,) if high >= 100 * low else (1, 2, 5))]
            return [(v, f"{v:g}") for v in at if low <= v <= high]
        unit = 10.0 ** math.floor(math.log10((high - low) / most))
        step = max(next(unit * k for k in (1, 2, 5, 10) if (high - low) / (unit * k) <= most + 1e-9), self.whole)
        at = [i * step for i in range(math.ceil(low / step - 1e-9), math.floor(high / step + 1e-9) + 1)]
        return [(v, (f"{100 * v:.6g}%" if self.percent else f"{v:,.9g}").replace("-", "−")) for v in at]


@dataclass(frozen=True)
class Shades:
    """A colour scale: one colour that grows more opaque from `low` to `high`. If `low` is negative, zero is faint and
    negative values are vermillion."""

    low: float
    high: float
    colour: str = "blue"
    strongest: float = 1.0
    legend: bool = True

    @classmethod
    def of(cls, values: Iterable[float | None], strongest: float = 1.0) -> Shades:
        known = [v for v in values if v is not None and math.isfinite(v)]
        low, high = min(known, default=0.0), max(known, default=0.0)
        far = max(-low, high)
        return cls(*((-far, far) if low < 0 else (low, high)), strongest=strongest, legend=low < high)

    def paint(self, value: float | None) -> tuple[str, float]:
        """The colour and opacity of a value; a missing value is transparent.

        >>> Shades.of([-2, 1]).paint(-2), Shades.of([-2, 1]).paint(0)
        (('vermillion', 1.0), ('blue', 0.05))
        """
        if value is None or not math.isfinite(value):
            return self.colour, 0.0
        start = max(self.low, 0.0)
        share = (abs(value) - start) / (self.high - start) if self.high > start else 0.5
        return "vermillion" if value < 0 else self.colour, round(0.05 + share * (self.strongest - 0.05), 2)


@dataclass(frozen=True, kw_only=True)
class Mark:
    """What all marks have. A named mark has a tooltip and, unless `legend` is False, a legend entry, sorted by rank."""

    name: str = ""
    colour: str = "ink"
    opacity: float = 1.0
    legend: bool = True
    hover: bool = True   # whether plotly shows the values of a named line or band
    rank: int = 0
    frame: int | None = None   # the round that it belongs to, for a page with a slider


@dataclass(frozen=True)
class Line(Mark):
    """A line through the finite points. `value` follows its name in legends that have no tooltips to show it."""

    x: Sequence[float]
    y: Sequence[float]
    width: float = 2.0
    dash: Sequence[int] = ()
    symbol: Symbol | None = None
    value: str = ""
    size: float = 7   # of the symbols
    tips: Sequence[str] = ()


@dataclass(frozen=True)
class Band(Mark):
    """The area between two curves, with an optional line of that dash along the upper one."""

    x: Sequence[float]
    low: Sequence[float]
    high: Sequence[float]
    edge: Sequence[int] | None = None


@dataclass(frozen=True)
class Points(Mark):
    """Markers, filled with their colour or, where `values` are given, by the chart's shades."""

    x: Sequence[float]
    y: Sequence[float]
    symbol: Symbol = "circle"
    size: float = 8.0
    hollow: bool = False
    tips: Sequence[str] = ()
    values: Sequence[float | None] | None = None


@dataclass(frozen=True)
class Segments(Mark):
    """Unconnected straight lines: links, error bars and guides."""

    pairs: Sequence[tuple[Point, Point]]
    width: float = 1.0
    dash: Sequence[int] = ()


@dataclass(frozen=True)
class Arrow(Mark):
    """An arrow between two markers, which it does not touch."""

    start: Point
    end: Point


@dataclass(frozen=True)
class Vectors(Mark):
    """Arrows from one point. Hollow ones have an open head and a thin shaft."""

    start: Point
    ends: Sequence[Point]
    width: float = 1.5
    hollow: bool = False
    dash: Sequence[int] = ()
    tips: Sequence[str] = ()

    @property
    def head(self) -> float:
        """The length of a head in pixels."""
        return 5 + 2.2 * self.width


@dataclass(frozen=True)
class Boxes(Mark):
    """Outlined horizontal bars, each (left, right, centre y, fill opacity), all of one height."""

    boxes: Sequence[tuple[float, float, float, float]]
    height: float = 0.8
    tips: Sequence[str] = ()


@dataclass(frozen=True)
class Bars(Mark):
    """Vertical bars of counts at x = 0, 1, ..., stacked on the chart's earlier ones. Only plotly draws the pattern."""

    categories: Sequence[object]
    heights: Sequence[float]
    unit: str = ""
    pattern: str = ""


@dataclass(frozen=True)
class Cells(Mark):
    """A heat map in the chart's shades: `values[i][j]` is centred at x = j, y = top + i."""

    values: Sequence[Sequence[float | None]]
    tips: Sequence[Sequence[str]] = ()
    top: float = 0.0


@dataclass(frozen=True)
class Contours(Mark):
    """Filled contours of fractions `z[i][j]` at (x[j], y[i]) that do not decrease along either axis."""

    x: Any
    y: Any
    z: Any
    step: float
    tips: Sequence[Sequence[str]] = ()

    @property
    def levels(self) -> list[float]:
        low, high = float(self.z.min()) / self.step, float(self.z.max()) / self.step
        return [i * self.step for i in range(math.ceil(low - 1e-9), math.floor(high + 1e-9) + 1)]

    @property
    def layer(self) -> float:
        """The opacity of one layer, such that the background and one layer per level add up to `opacity`."""
        return round(1 - (1 - self.opacity) ** (1 / (len(self.levels) + 1)), 3)

    @property
    def format(self) -> str:
        return ".1%" if self.step < 0.01 else ".0%"


@dataclass(frozen=True)
class Image(Mark):
    """Grey pixels from 0 (black) to 99 (white), one unit each, from a top left corner on a descending y axis."""

    corner: Point
    pixels: Sequence[Sequence[int]]


@dataclass(frozen=True)
class Label(Mark):
    """Text centred vertically at a point. `plate` keeps it readable over other marks."""

    at: Point
    text: str
    anchor: Literal["start", "middle", "end"] = "middle"
    shift: tuple[float, float] = (0, 0)   # pixels to the right and up
    bold: bool = False
    plate: bool = False
    upright: bool = False


@dataclass(frozen=True)
class Chart:
    """Marks, from the back to the front, between two axes.

    Args:
        height: The height of the plotting area in pixels, if its content decides it.
        equal: Give one unit the same length on both axes.
        shades: The colour scale of `Cells` and `Points.values`.
        note: A caption below the plot.
        right: Pixels to leave free on the right of the plot, for labels.
    """

    x: Axis
    y: Axis
    marks: Sequence[Mark]
    height: float | None = None
    equal: bool = False
    shades: Shades = Shades(0.0, 1.0, legend=False)
    note: str = ""
    right: int = 0

    @property
    def legend(self) -> list[Mark]:
        return sorted((mark for mark in self.marks if mark.name and mark.legend), key=lambda mark: mark.rank)

    @property
    def ratio(self) -> float:
        """Height over width of the plotting area at equal units."""
        return abs((self.y.limits[1] - self.y.limits[0]) / (self.x.limits[1] - self.x.limits[0]))


def titled(panels: Mapping[str, Chart]) -> list[Chart]:
    """The panels of a figure as separate charts, whose notes begin with their titles."""
    return [replace(chart, note=f"{title}. {chart.note}") if title else chart for title, chart in panels.items()]


def style(i: int) -> dict[str, Any]:
    """The colour and dash of the i-th of several lines, so that none is told apart by colour alone."""
    return {"colour": COLOURS[i % len(COLOURS)], "dash": DASHES[(i + i // len(DASHES)) % len(DASHES)]}


def last_of(values: Sequence[float]) -> float:
    """The last finite value, or NaN."""
    return next((v for v in reversed(values) if math.isfinite(v)), math.nan)
