"""The chart of each kind of `View` that a method records."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from statistics import median
from textwrap import wrap

from .chart import (
    BEHIND_TEXT,
    COLOURS,
    Axis,
    Boxes,
    Cells,
    Chart,
    Image,
    Label,
    Line,
    Mark,
    Points,
    Segments,
    Shades,
    Tick,
    style,
)
from .numbers import number
from .short_names import shortened
from .view_text import Reading, brief, curve, extremes, frame, over_rounds, samples, short, some, without_itself

FEW = 8   # of more lines, only the extremes are coloured and named
HIDDEN = Axis((0, 1), ticks=())
EMPTY = Chart(HIDDEN, HIDDEN, (), height=8)


def view_chart(recorded: Sequence[Reading], last_round: int = 0) -> Chart:
    """The chart of one view: lines and images over the rounds, other kinds as last recorded.

    Args:
        recorded: (round, View) pairs in the order of rounds.
        last_round: Extend the axis of rounds to here, so that it stands still during training.
    """
    view = recorded[-1][1]
    if view.kind == "lines":
        return _lines(recorded, last_round)
    return CHARTS[view.kind](recorded) if view.values or view.kind == "graph" and view.labels else EMPTY


def _lines(recorded: Sequence[Reading], last_round: int) -> Chart:
    lines = {name: points for name, points in over_rounds(recorded).items() if points}
    named = extremes(lines) if len(lines) > FEW else list(lines)
    rounds, values = ({name: [point[k] for point in points] for name, points in lines.items()} for k in (0, 1))
    marks = [Line(rounds[name], values[name], 1, name=name, colour="soft", opacity=0.45, legend=False)
             for name in lines if name not in named]
    if marks:
        marks.append(Line([], [], 1, name=f"{len(marks)} others", colour="soft", rank=1))
    marks += [Line(rounds[name], values[name], 2.2, name=name, value=number(values[name][-1]), **style(i))
              for i, name in enumerate(named)]
    every = [value for line in values.values() for value in line] or [0.0]
    return Chart(Axis.between(recorded[0][0], max(recorded[-1][0], last_round), "Round", whole=True),
                 Axis.around(every, zero=0 <= min(every) < 0.4 * max(every)), marks)


def _curve(recorded: Sequence[Reading]) -> Chart:
    """The latest curve, in front of a few earlier ones."""
    round, view = recorded[-1]
    *earlier, (x, y) = curves = [([x for x, _ in curve(each)], [y for _, y in curve(each)])
                                 for _, each in some(recorded, 4)]
    marks = [Line(*line, 1, name="earlier rounds", colour="soft", opacity=0.6, legend=not i, rank=1)
             for i, line in enumerate(earlier)]
    marks.append(Line(x, y, 2.2, symbol="circle", name=f"round {round}", colour="blue"))
    return Chart(Axis.around(x, view.labels[0]), Axis.around((v for _, ys in curves for v in ys), view.labels[1]),
                 marks)


def _matrix(recorded: Sequence[Reading]) -> Chart:
    view = recorded[-1][1]
    rows, columns, no_diagonal = len(view.values), len(view.values[0]), without_itself(view)
    if not columns:
        return EMPTY
    kind, names = short(view.labels)
    down, across = (names if len(names) == n else [*map(str, range(n))] for n in (rows, columns))
    values = [[None if no_diagonal and i == j else v for j, v in enumerate(row)] for i, row in enumerate(view.values)]
    tips = [[f"{kind} {a} and {b}: {number(v)}".strip() for b, v in zip(across, row, strict=False)]
            for a, row in zip(down, values, strict=True)]
    labels = [Label((j, i), brief(v)) for i, row in enumerate(values) for j, v in enumerate(row)
              if v is not None and max(rows, columns) <= 10]
    return Chart(Axis((-0.5, columns - 0.5), kind, _ticks(across), top=True),
                 Axis((rows - 0.5, -0.5), "", _ticks(down)), [Cells(values, tips), *labels], equal=True,
                 note="The diagonal is omitted." * no_diagonal,
                 shades=Shades.of((v for row in values for v in row), BEHIND_TEXT if labels else 1))


def _graph(recorded: Sequence[Reading]) -> Chart:
    view = recorded[-1][1]
    n = max(len(view.labels), len(view.values))
    kind, names = short(view.labels or [*map(str, range(n))])
    values = [*view.values, *[None] * (n - len(view.values))]
    at = [(math.sin(2 * math.pi * i / n), math.cos(2 * math.pi * i / n)) for i in range(n)]
    size, every = min(24.0, 560 / n), math.ceil(n / 24)
    inside = size >= 20 and max(map(len, names)) <= 3
    marks: list[Mark] = [
        Segments([(at[i], at[j]) for i, j in view.links], opacity=0.55 if len(view.links) <= 120 else 0.22),
        Points([x for x, _ in at], [y for _, y in at], size=size, values=values,
               tips=[f"{kind} {name}: {number(v)}".strip() for name, v in zip(names, values, strict=False)])]
    for (x, y), name in list(zip(at, shortened(names, 8), strict=False))[:n - every + 1:every]:
        away = 0 if inside else size / 2 + 8
        marks.append(Label((x, y), name, "middle" if inside or abs(x) < 0.3 else "start" if x > 0 else "end",
                           (away * x, away * y)))
    return Chart(Axis((-1.6, 1.6), ticks=()), Axis((-1.27, 1.27), ticks=()), marks, equal=True,
                 shades=Shades.of(values, BEHIND_TEXT if inside else 1))


def _tree(recorded: Sequence[Reading]) -> Chart:
    round, view = recorded[-1]
    unit = view.labels[0] if view.labels else "rounds"
    levels = sorted({level for level, *_ in view.values})
    end, most = max(node[2] for node in view.values), max(abs(node[3]) for node in view.values) or 1
    marks: list[Mark] = []
    for name, colour, nodes in (   # unused nodes are omitted where they would be too thin to see
            ("unused", "soft", [node for node in view.values if not node[3] and node[2] - node[1] + 1 >= end / 140]),
            ("in use", "blue", [node for node in view.values if node[3]])):
        if nodes:
            marks.append(Boxes([(first - 0.45, last + 0.45, levels.index(level), max(abs(weight) / most, 0.25)
                                 if weight else 0) for level, first, last, weight in nodes], name=name, colour=colour,
                               tips=[f"{unit} {first:g} to {last:g}, weight {number(weight)}"
                                     for _, first, last, weight in nodes], rank=name == "unused"))
    if not view.labels:
        now = min(round, end) + 0.5
        marks.append(Segments([((now, -0.5), (now, len(levels) - 0.5))], 1.5, (4, 3), name="now", colour="vermillion",
                              rank=2))
    return Chart(Axis((0.4, end + 0.6), unit.capitalize(), whole=True),
                 Axis((-0.5, len(levels) - 0.5), "Level", _ticks([f"{level:g}" for level in levels], 12)), marks,
                 height=min(max(26 * len(levels), 60), 190))


def _images(recorded: Sequence[Reading]) -> Chart:
    """One column per round, one row per label."""
    shown, view = some(recorded), recorded[-1][1]
    high, wide = len(view.values[0]) + 1, len(view.values[0][0]) + 1
    marks = [Image((j * wide, i * high), pixels, name=f"round {round}: {name}", legend=False)
             for j, (round, each) in enumerate(shown)
             for i, (name, pixels) in enumerate(zip(each.labels, each.values, strict=True))]
    return Chart(Axis((0, max(len(shown), 3) * wide), "Round",
                      [((j + 0.5) * wide - 0.5, str(round)) for j, (round, _) in enumerate(shown)]),
                 Axis((len(view.labels) * high, 0), "",
                      [((i + 0.5) * high - 0.5, name) for i, name in enumerate(shortened(view.labels, 16))]),
                 marks, equal=True)


def _sheets(recorded: Sequence[Reading]) -> Chart:
    """The latest images, one below the other."""
    view, y = recorded[-1][1], 0.0
    wide = max(len(sheet[0]) for sheet in view.values)
    marks: list[Mark] = []
    for name, sheet in zip(view.labels, view.values, strict=True):
        y += wide / 16
        marks += [Label((0, y), name, "start", (0, 9)), Image((0, y), sheet)]
        y += len(sheet)
    return Chart(Axis((0, wide), ticks=()), Axis((y, 0), ticks=()), marks, equal=True)


def _points(recorded: Sequence[Reading]) -> Chart:
    """The first set lies faintly behind the others and decides the limits."""
    view = recorded[-1][1]
    across, up = frame(view)
    marks: list[Mark] = []
    labels, outside = [], 0
    for i, (name, points) in enumerate(zip(("", *short(view.labels[1:])[1]), view.values, strict=True)):
        inside = [(x, y) for x, y in points if across[0] <= x <= across[1] and up[0] <= y <= up[1]]
        outside += len(points) - len(inside)
        x, y = [x for x, _ in inside], [y for _, y in inside]
        marks.append(Points(x, y, size=4, colour=COLOURS[(i - 1) % len(COLOURS)], name=view.labels[i], legend=False)
                     if i else Points(x, y, size=10, colour="soft", opacity=0.15, name=view.labels[0], legend=False))
        if i and inside and len(view.values) > 2:
            labels.append(Label((median(x), median(y)), name, bold=True, plate=True))
    if outside:
        labels.append(Label((across[1], up[0]), f"{outside} outside", "end", (0, 8)))
    return Chart(Axis(across, ticks=()), Axis(up, ticks=()), [*marks, *labels], height=220)


def _text(recorded: Sequence[Reading]) -> Chart:
    """For export only: pages show text as text."""
    rows = [(row, bold) for label, text in samples(recorded) for bold, piece in ((True, label), (False, f"{text}\n"))
            for paragraph in piece.split("\n") for row in wrap(paragraph, 76) or [""]]
    return Chart(HIDDEN, Axis((len(rows) - 0.5, -0.5), ticks=()),
                 [Label((0, i), row, "start", bold=bold) for i, (row, bold) in enumerate(rows) if row], 17 * len(rows))


CHARTS: dict[str, Callable[[Sequence[Reading]], Chart]] = {
    "matrix": _matrix, "graph": _graph, "tree": _tree, "images": _images, "sheets": _sheets, "points": _points,
    "text": _text, "curve": _curve}


def _ticks(names: Sequence[str], most: int = 16) -> list[Tick]:
    every = range(0, len(names), math.ceil(len(names) / most))
    return list(zip(every, shortened((names[i] for i in every), 10), strict=True))
