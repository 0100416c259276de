"""One metric of a sweep against another. A legend names the points, because labels beside them would collide."""

from __future__ import annotations

import itertools
import math
from dataclasses import replace

from ..core.text import continued, listed
from ..drawing.chart import COLOURS, SYMBOLS, Axis, Chart, Label, Line, Mark, Points, Segments, style
from .sweep_chart import positions
from .sweep_table import Names, SweepTable, caption

SHAPES = SYMBOLS[:4]  # those that can be hollow
DOT = Points([math.nan], [math.nan], rank=1)  # without a position, it is only a key in the legend


def sweep_scatter(across: SweepTable, up: SweepTable) -> Chart:
    """`scatter` with a caption, which says what is not drawn."""
    notes = [caption([up, across], f"{up.metric.title} against {continued(across.metric.title)}")]
    if failed := sum(cell.failed for cell in up.results.values()):
        notes.append(f"Failed runs are omitted: {failed}.")
    if absent := [" with ".join(names) for names, cell in up.results.items() if not cell.n * across.results[names].n]:
        notes.append(f"No values for {listed(absent)}.")
    return replace(scatter(across, up, _joined_axis(up)), note=" ".join(notes))


def scatter(across: SweepTable, up: SweepTable, along: int | None) -> Chart:
    """A point for each combination that has both metrics, with ± one standard deviation on both axes.

    Args:
        along: The position of the axis whose values a line joins and markers tell apart. Each combination of the other
            axes has a colour and, for print without colour, a dash.
    """
    shown = [names for names, cell in up.results.items() if cell.n and across.results[names].n]
    (x_axis, xs), (y_axis, ys) = _scale(across, shown), _scale(up, shown)
    keys = {} if along is None else _keys(up, along)
    others = [at for at in range(len(up.axes)) if at != along]
    lines: list[Mark] = []
    looks: dict[Names, Points] = {}
    for i, values in enumerate(itertools.product(*([*up.axes.values()][at] for at in others))):
        name = ", ".join(_name(up, at, value) for at, value in zip(others, values, strict=True))
        shape = SHAPES[(i + i // len(COLOURS)) % len(SHAPES)] if len(keys) <= 2 else None
        path = {(*values[:along], level, *values[along:]): key for level, key in keys.items()} or {values: DOT}
        x, y = ([at[names] for names in path if names in at] for at in (xs, ys))
        lines.append(Line(x, y, 1.2 * bool(keys), symbol=shape, name=name, hover=False, **style(i)))
        for names, key in path.items():
            looks[names] = replace(key, symbol=shape or key.symbol, name="", colour=lines[-1].colour)
    marks = [*keys.values(), *lines]
    for names in reversed(shown):
        bars, *front = _point(across, up, names, replace(looks[names], x=[xs[names]], y=[ys[names]]))
        marks = [bars, *marks, *front]
    return Chart(x_axis, y_axis, marks)


def _point(across: SweepTable, up: SweepTable, names: Names, marker: Points) -> list[Mark]:
    """A combination's error bars, its marker with a tooltip, and the signs that refer to the caption."""
    x, y = marker.x[0], marker.y[0]
    dx, dy = (table.metric.factor * table.results[names].std for table in (across, up))
    bars = [((x - dx, y), (x + dx, y))] * (dx > 0) + [((x, y - dy), (x, y + dy))] * (dy > 0)
    tip = f"{', '.join(names)}\n{across.text(names)} / {up.text(names)}"
    marks = [Segments(bars, colour=marker.colour, opacity=0.45), replace(marker, tips=[tip])]
    flags = max(across.flags(names), up.flags(names), key=len)
    return marks + [Label((x, y), flags, "start", (4, 7), colour=marker.colour)] * bool(flags)


def _joined_axis(table: SweepTable) -> int | None:
    """The last axis with a number among its values, or else the shortest of several. Methods are never joined."""
    varied = {at: names for at, names in enumerate(table.axes.values()) if len(names) > 1}
    if numeric := [at for at, names in varied.items() if any(positions((name,))[1] for name in names)]:
        return numeric[-1]
    return min(reversed(varied), key=lambda at: (at == table.methods, len(varied[at]))) if len(varied) > 1 else None


def _keys(table: SweepTable, at: int) -> dict[str, Points]:
    """The legend's marker for each value of an axis, in the order of a line. Two differ only in their fill."""
    names = [*table.axes.values()][at]
    keys = {}
    for i, (_, name) in enumerate(sorted(zip(positions(names)[0], names, strict=True))):
        shape = SHAPES[i // 2 % len(SHAPES)]
        keys[name] = replace(DOT, symbol=shape, size=8 + i // 8 * 4, hollow=i % 2 == 1, name=_name(table, at, name))
    return keys


def _name(table: SweepTable, at: int, value: str) -> str:
    """A value for the legend, after its axis if it says nothing alone."""
    (label,) = table.labels((value,), at)
    is_word = value[:1].isalpha() and value.lower() not in ("none", "true", "false")
    return label if is_word else f"{[*table.axes][at]}: {label}"


def _scale(table: SweepTable, shown: list[Names]) -> tuple[Axis, dict[Names, float]]:
    """A metric's axis, and each mean's position on it. Infinity has a tick of its own, beyond the others."""
    metric = table.metric
    means = {names: metric.factor * table.results[names].mean for names in shown}
    ends = [mean + side * metric.factor * table.results[names].std for names, mean in means.items() for side in (-1, 1)]
    ends = [value for value in (*means.values(), *ends) if math.isfinite(value)]
    low, high = min(ends, default=0), max(ends, default=0)
    if not metric.unit and 0 < 20 * low <= high:
        axis = Axis((low / 1.3, high * 1.3), f"{metric.title}, log scale", log=True)
    else:
        if metric.unit == "points" or math.inf in means.values():
            low, high = min(low, 0), max(high, 0)
        margin = 0.06 * (high - low or abs(high) or 1)
        axis = Axis((low - margin, high + margin), metric.title)
    if math.inf not in means.values():
        return axis, means
    low, high = axis.limits
    beyond, end = (high * (high / low) ** step if axis.log else high + step * (high - low) for step in (0.2, 0.3))
    axis = replace(axis, limits=(low, end), ticks=[*axis.marks(5), (beyond, "∞")])
    return axis, {names: min(mean, beyond) for names, mean in means.items()}
