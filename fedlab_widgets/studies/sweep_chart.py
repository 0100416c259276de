"""The charts of a sweep's table: a heat map, and lines with error bars."""

from __future__ import annotations

import math
from collections.abc import Sequence
from textwrap import fill

from ..drawing.chart import BEHIND_TEXT, SYMBOLS, Axis, Cells, Chart, Label, Line, Mark, Segments, Shades, style
from .sweep_table import Cell, Names, SweepTable

WORST, GAP = "worst of these", 0.25   # the last row of a heat map, and its distance from the others
FULL_SHADE = 0.5   # a fraction must be this far behind the best, or similar results would look like failures
ROW = 42           # pixels


def heat_map(table: SweepTable) -> Chart:
    """Worse means have a stronger colour. The last row has each column's worst: a defence's hardest attack."""
    metric, rows, columns = table.metric, table.rows, table.columns
    sign = -1 if metric.higher_is_better is False else 1
    scores = {names: -abs(cell.mean) if metric.signed and metric.higher_is_better is None else sign * cell.mean
              for names, cell in table.results.items() if cell.n}
    finite = [score for score in scores.values() if math.isfinite(score)] or [0.0]
    span = max(max(finite) - min(finite), FULL_SHADE if metric.unit == "%" else 1e-12)
    shade = {names: min((max(finite) - score) / span, 1.0) for names, score in scores.items()}
    shade |= {names: 1.0 for names, cell in table.results.items() if cell.failed and not cell.n}
    worst = [max((row + column for row in rows if row + column in shade), default=None,
                 key=lambda names: (shade[names], names not in scores)) for column in columns]
    below = len(rows) + GAP
    marks: list[Mark] = [Cells([[shade.get(row + column) for column in columns] for row in rows]),
                         Cells([[None if names is None else shade[names] for names in worst]], top=below)]
    marks += [Label((j, i), _cell_text(table, row + column)) for i, row in enumerate(rows)
              for j, column in enumerate(columns)]
    marks += [Label((j, below), table.number(table.results[names].mean, metric.signed) if names in scores else "failed",
                    bold=True) for j, names in enumerate(worst) if names is not None]
    worse = "far from zero" if metric.signed and metric.higher_is_better is None else "low" if sign > 0 else "high"
    return Chart(Axis((-0.5, len(columns) - 0.5), table.column_title, _ticks(table.headers), top=True),
                 Axis((below + 0.5, -0.5), ", ".join(table.row_titles),
                      [*((i, fill(", ".join(table.labels(row)), 20, max_lines=2, placeholder="…"))
                         for i, row in enumerate(rows)),
                       (below, WORST)]),
                 marks, ROW * (below + 1), shades=Shades(0, 1, "vermillion", BEHIND_TEXT, legend=False),
                 note=f"{table.caption} Strong colour is {worse}.")


def lines(table: SweepTable) -> Chart:
    """The last axis runs across: a line for each row, or points over categories, and ± one standard deviation."""
    metric, (title, across) = table.metric, list(table.axes.items())[-1]
    series = table.rows if table.column_title else [()]
    at, scale = positions(across)
    width = (max(at) - min(at)) or 1.0
    gap = width * min(0.015, 0.08 / len(series)) if scale else 0.6 / len(series)
    marks: list[Mark] = []
    values: list[float] = []
    for i, row in enumerate(series):
        nudge = (i - (len(series) - 1) / 2) * gap   # so that error bars stand apart
        points = sorted((x + nudge, metric.factor * cell.mean, metric.factor * cell.std)
                        for x, name in zip(at, across, strict=True)
                        if math.isfinite((cell := table.results.get((*row, name), Cell())).mean))
        bars = [((x, mean - std), (x, mean + std)) for x, mean, std in points if math.isfinite(std)]
        values += [mean for _, mean, _ in points] + [y for bar in bars for _, y in bar]
        marks += [Segments(bars, 1.5, colour=style(i)["colour"]),
                  Line([x for x, *_ in points], [mean for _, mean, _ in points], 2 if scale else 0,
                       symbol=SYMBOLS[i % len(SYMBOLS)], name=", ".join(table.labels(row)), **style(i))]
        marks += [Label((x + nudge, metric.factor * table.results[*row, name].mean), flags, "start", (4, 7),
                        colour=style(i)["colour"])
                  for x, name in zip(at, across, strict=True)
                  if (flags := table.flags((*row, name))) and table.results.get((*row, name), Cell()).n]
    margin = width * (0.08 if scale else 0.5 / max(len(at) - 1, 1))
    x = Axis((min(at) - margin, max(at) + margin), title + " (log scale)" * (scale == "log"),
             _ticks([table.labels((name,), len(table.axes) - 1)[0] for name in across], at))
    if metric.signed:
        marks.insert(0, Segments([((x.limits[0], 0), (x.limits[1], 0))], colour="soft"))
    failed = sum(cell.failed for cell in table.results.values())
    return Chart(x, Axis.around(values, metric.title, zero=metric.signed), marks,
                 note=table.caption + f" Failed runs are omitted: {failed}." * bool(failed))


def positions(names: Names) -> tuple[list[float], str]:
    """Where the values of an axis lie, and their scale: "linear", "log", or "" for categories."""
    try:
        numbers = [float(name) for name in names]
    except ValueError:
        numbers = [math.nan]
    if not all(map(math.isfinite, numbers)) or len(set(numbers)) < len(names):
        return [float(i) for i in range(len(names))], ""
    if min(numbers) > 0 and max(numbers) >= 20 * min(numbers):
        return [math.log10(number) for number in numbers], "log"
    return numbers, "linear"


def _ticks(names: Sequence[str], at: Sequence[float] = ()) -> list[tuple[float, str]]:
    return [(x, fill(name, 9, break_long_words=False)) for x, name in zip(at or range(len(names)), names, strict=True)]


def _cell_text(table: SweepTable, names: Names) -> str:
    """On two lines, to fit a printed column."""
    mean, _, rest = table.text(names).partition(" ")
    return f"{mean}\n{rest}".strip() if table.results.get(names, Cell()).n else table.text(names)
