"""A leaderboard as a ranking with error bars, or as the frontier of a trade-off."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence

from ...drawing.chart import Axis, Chart, Label, Line, Mark, Points, Segments
from .entries import Row
from .problems import Challenge
from .ranking import Standing, has_failed, is_constant, values_of

ROW = 22   # pixels
SPREAD = "Bars span the seeds."


def row_label(challenge: Challenge, name: str, row: Row) -> str:
    if row.marks:
        return f"{name} (unranked)"
    if has_failed(row):
        return f"{name} (failed)"
    return f"{name} (no better than a constant)" if is_constant(challenge, row) else name


def ranking_chart(challenge: Challenge, rows: Mapping[str, Row], order: Sequence[Standing],
                  own: Collection[str]) -> Chart:
    """One line per row, with its mean and the range of its seeds."""
    metric, marks, limits = challenge.metric, list[Mark](), list[float]()
    for place, (name, *_) in enumerate(order):
        if has_failed(rows[name]):
            continue
        values, colour = values_of(rows[name], metric.name), "vermillion" if name in own else "blue"
        limits += [values.min(), values.max()]
        marks += [Segments([((values.min(), place), (values.max(), place))], 2, colour=colour),
                  Points([values.mean()], [place], "diamond" if name in own else "circle", 9, colour=colour,
                         tips=[f"{name}: {metric.format(values.mean())}"])]
    names = [row_label(challenge, name, rows[name]) for name, *_ in order]
    return Chart(Axis.around(limits, metric.label, percent=True), Axis.rows(names), marks, ROW * len(order),
                 note=SPREAD)


def frontier_chart(challenge: Challenge, rows: Mapping[str, Row], order: Sequence[Standing],
                   own: Collection[str]) -> Chart:
    """The metric against its cost. Points have their numbers in the table, since names would cover each other."""
    metric, cost = challenge.metric, challenge.cost
    assert cost is not None
    shown = {name: (float(values_of(rows[name], cost.name).mean()) * cost.factor, values_of(rows[name], metric.name))
             for name, *_ in order if not has_failed(rows[name])}
    costs = [x * cost.factor for name in shown for x in values_of(rows[name], cost.name) if math.isfinite(x)]
    x_axis = Axis.around(costs, cost.title, zero=True)
    if not cost.unit and min(costs) > 0:   # bytes and epsilon span orders of magnitude
        x_axis = Axis((min(costs) / 1.6, max(costs) * 1.6), cost.title, log=True)
    frontier = sorted((shown[name][0], shown[name][1].mean()) for name, *_, place in order
                      if place == "yes" and math.isfinite(shown[name][0]))
    marks: list[Mark] = [Line([x for x, _ in frontier], [y for _, y in frontier], 1.5, colour="soft")]
    for number, (name, *_, place) in enumerate(order, 1):
        if name not in shown:
            continue
        (x, values), colour = shown[name], "vermillion" if name in own else "blue"
        mean, entry = float(values.mean()), f"{number}  {row_label(challenge, name, rows[name])}"
        if place == "undecided":
            entry += " (undecided)"
        if not math.isfinite(x):
            marks.append(Line(x_axis.limits, [mean, mean], 1, (4, 3), name=entry, colour=colour, rank=number))
            continue
        by_seed = values_of(rows[name], cost.name) * cost.factor
        bars = [((x, values.min()), (x, values.max())), ((by_seed.min(), mean), (by_seed.max(), mean))]
        side = 9 if number % 2 else -9   # neighbours often have consecutive numbers
        marks += [Segments(bars, colour=colour),
                  Points([x], [mean], "diamond" if name in own else "circle", 9, hollow=place != "yes", name=entry,
                         colour=colour, rank=number, tips=[f"{name}: {metric.format(mean)}"]),
                  Label((x, mean), str(number), shift=(-7, 11) if place == "yes" else (side, -9))]
    y_axis = Axis.around([value for _, values in shown.values() for value in values], metric.label, percent=True)
    return Chart(x_axis, y_axis, marks, 280, note=f"Filled points are on the frontier. {SPREAD}")
