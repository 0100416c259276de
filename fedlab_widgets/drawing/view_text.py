"""What recorded views say in words and numbers, for the pictures of them."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from ..core.text import listed
from ..core.types import View
from .html_table import html_table, tag
from .numbers import number

Reading = tuple[int, View]


def brief(value: float | None) -> str:
    """Two digits behind the point, for a cell."""
    if value is None or not math.isfinite(value):
        return "–"
    said = f"{value:.2f}" if abs(value) < 9.995 else f"{value:,.0f}"
    return said.rstrip("0").rstrip(".").replace("-", "−") if "." in said else said.replace("-", "−")


def short(labels: Sequence[str]) -> tuple[str, list[str]]:
    """(the words that all labels begin with, the rest of each).

    >>> short(("client 0", "client 11"))
    ('client', ['0', '11'])
    """
    labels = list(map(str, labels))
    first = [label.rpartition(" ")[0] for label in labels]
    if len(labels) > 1 and first[0] and len(set(first)) == 1:
        return first[0], [label.rpartition(" ")[2] for label in labels]
    return "", labels


def sentence(read: Sequence[Reading]) -> str:
    """What the newest of some readings shows, in words."""
    round, view = read[-1]
    return f"After round {round}: {SENTENCES[view.kind](view)}."


def _named(view: View) -> list[tuple[str, float]]:
    return [(str(n), v) for n, v in zip(view.labels, view.values, strict=False) if v is not None and math.isfinite(v)]


def _lines_said(view: View) -> str:
    known = _named(view)
    if not known:
        return "no values"
    if len(known) <= 4:
        return ", ".join(f"{name}{':' * name[-1:].isdigit()} {number(v)}" for name, v in known)
    low, high = min(v for _, v in known), max(v for _, v in known)
    if low == high:
        return f"all {len(known)} are {number(low)}"

    def who(value):
        names = [name for name, v in known if v == value]
        return f"{names[0] if len(names) == 1 else f'{len(names)} of them'} ({number(value)})"

    return f"highest {who(high)}, lowest {who(low)}, of {len(known)}"


def curve(view: View) -> list[tuple[float, float]]:
    """The finite points of a curve."""
    return [(x, y) for x, y in view.values if y is not None and math.isfinite(y)]


def _curve_said(view: View) -> str:
    if not (points := curve(view)):
        return "no values"
    across, up = (label[:1].lower() + label[1:] for label in view.labels)
    ends = dict([points[0], points[-1]])
    return f"{up} is " + " and ".join(f"{number(y)} at {across} {x:g}" for x, y in ends.items())


def _matrix_said(view: View) -> str:
    own = without_itself(view)
    known = [(v, i, j) for i, row in enumerate(view.values) for j, v in enumerate(row)
             if v is not None and math.isfinite(v) and not (own and i == j)]
    if not known:
        return "no values"
    low, high = min(known)[0], max(known)[0]
    names = [*map(str, view.labels), *map(str, range(len(view.labels), len(view.values) + len(view.values[0])))]
    if low == high:
        return f"{number(low)} everywhere" + (", excluding the diagonal" if own else "")

    both_ways = {(j, i, v) for v, i, j in known} == {(i, j, v) for v, i, j in known}

    def who(value):
        pairs = sorted({(min(i, j), max(i, j)) if both_ways else (i, j) for v, i, j in known if v == value})
        return f"for {len(pairs)} pairs" if len(pairs) > 1 else f"between {names[pairs[0][0]]} and {names[pairs[0][1]]}"

    return f"largest {who(high)} ({number(high)}); smallest {who(low)} ({number(low)})"


def _graph_said(view: View) -> str:
    nodes = max(len(view.labels), len(view.values))
    said = f"{nodes} nodes and {len(view.links)} link{'s' * (len(view.links) != 1)}"
    return said + (f"; {_lines_said(view)}" if _named(view) else "")


def _tree_said(view: View) -> str:
    now = sorted((first, last) for _, first, last, on in view.values if on)
    spans = [f"{a:g}" if a == b else f"{a:g}–{b:g}" for a, b in now]
    more = f" and {len(spans) - 8} more" if len(spans) > 8 else ""
    if view.labels:
        lowest = min(level for level, *_, on in view.values if on) if now else 0
        ends = sum(1 for level, *_, on in view.values if on and level == lowest)
        return f"{len(now)} boxes over {view.labels[0]}, {ends} of them at the lowest level, {lowest:g}"
    which = f": rounds {', '.join(spans[:8])}{more}" if now else ""
    return f"{len(now)} of {len(view.values)} intervals are in use{which}"


def _text_said(view: View) -> str:
    return ", ".join(f"{label or view.title}: {len(text):,} characters" for label, text in view.values)


def _images_said(view: View) -> str:
    if len(view.labels) == 1:
        return str(view.labels[0])
    return f"{view.labels[0]} above, {listed(map(str, view.labels[1:]))} below"


def _points_said(view: View) -> str:
    behind = f", over {len(view.values[0]):,} {view.labels[0]} ones in pale grey" if view.values[0] else ""
    return f"{sum(map(len, view.values[1:])):,} points in colour{behind}"


SENTENCES = {"text": _text_said, "images": _images_said, "sheets": _images_said, "points": _points_said,
             "lines": _lines_said, "matrix": _matrix_said, "graph": _graph_said, "tree": _tree_said,
             "curve": _curve_said}


def over_rounds(read: Sequence[Reading]) -> dict[str, list[tuple[int, float]]]:
    """label -> (round, value) of views of lines, in the order that labels come up; None and NaN are left out."""
    found: dict[str, list] = {}
    for round, view in read:
        for label, value in zip(view.labels, view.values, strict=False):
            line = found.setdefault(str(label), [])
            if value is not None and math.isfinite(value):
                line.append((round, value))
    return found


def some(read: Sequence[Reading], most: int = 5) -> list[Reading]:
    """At most so many readings, evenly apart, the first and the last among them."""
    n = min(len(read), most)
    return [read[round(i * (len(read) - 1) / max(n - 1, 1))] for i in range(n)] if n > 1 else [read[-1]]


def samples(read: Sequence[Reading]) -> list[tuple[str, str]]:
    """(label, text) of views of text: the first, one from the middle, and the last.

    >>> samples([(n, View("text", "", "", values=((f"round {n}", "a" * n),))) for n in range(1, 6)])
    [('round 1', 'a'), ('round 3', 'aaa'), ('round 5', 'aaaaa')]

    Up to ten that stand side by side in the newest reading, as one for each group, are all shown:

    >>> len(samples([(1, View("text", "", "", values=tuple(zip("abcd", "1234"))))]))
    4
    """
    every = list({label: text for _, view in read for label, text in view.values}.items())
    if len(every) == len(read[-1][1].values) <= 10:
        return every
    return [every[i] for i in sorted({0, len(every) // 2, len(every) - 1})]


def frame(view: View) -> list[tuple[float, float]]:
    """Both axes of a view of points: around its first set, so that they stand still while the others move.

    >>> frame(View("points", "", "", values=([[0, 1], [10, 1]],)))
    [(-1.5, 11.5), (0.85, 1.15)]
    """
    points = view.values[0] or [point for others in view.values for point in others]   # real samples may be withheld
    ends = [(min(axis), max(axis)) for axis in zip(*points, strict=True)]
    return [(low - 0.15 * (high - low or 1), high + 0.15 * (high - low or 1)) for low, high in ends]


def extremes(lines: Mapping[str, list]) -> list[str]:
    """Which of many lines are named: the two that end highest and the two that end lowest."""
    ends = [name for name, line in lines.items() if line]
    ends.sort(key=lambda name: -lines[name][-1][1])   # of equal ones the first come first
    return list(dict.fromkeys([*ends[:2], *ends[-2:]]))


def without_itself(view: View) -> bool:
    """Whether a matrix has nothing to say on its diagonal: each with itself is the same number for all, and no other
    is larger. The scale then is that of the others."""
    values = view.values
    n = len(values)
    own = {values[i][i] for i in range(n)} if all(len(row) == n for row in values) else set()
    return n > 1 and len(own) == 1 and all(v is None or own == {None} or v <= max(own) for row in values for v in row)


def table(view: View) -> str:
    """The numbers of the newest reading."""
    names = list(map(str, view.labels))
    if view.kind in ("text", "images", "sheets"):
        return ""
    elif view.kind == "points":
        head, rows = ("name", "points"), [(n, str(len(v))) for n, v in zip(names, view.values, strict=True)]
    elif view.kind == "curve":
        head, rows = tuple(names), [(f"{x:g}", number(y)) for x, y in view.values]
    elif view.kind == "tree":
        head, rows = ("level", "first", "last", "counts"), [tuple(map(number, row)) for row in view.values if row[3]]
    elif view.kind == "matrix":
        kind, names = short(names)
        columns = max(map(len, view.values), default=0)
        head = (kind or "name", *(names if len(names) == columns else map(str, range(columns))))
        rows = [(name, *map(number, row)) for name, row in zip(names, view.values, strict=False)]
    else:
        head, rows = ("name", "value"), [(n, number(v)) for n, v in zip(names, view.values, strict=False)]
        if view.kind == "graph":
            linked = [sorted({*(j for i, j in view.links if i == k), *(i for i, j in view.links if j == k)})
                      for k in range(len(names))]
            ends = short(names)[1]
            head, rows = (*head, "linked with"), [(*row, ", ".join(ends[j] for j in its))
                                                  for row, its in zip(rows, linked, strict=False)]
    return tag("div", html_table(head, rows), class_="fv-wide", tabindex=0, role="group",
               aria_label=f"{view.title}: numbers")
