"""`fl.plot_sweeps`: the figure that the lab shows for a varied control."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from textwrap import fill

import pandas as pd

from ...core.errors import BadInput
from ...drawing.axes import literal
from ...drawing.chart import SYMBOLS, Axis, Band, Chart, Line, Mark, Points, Segments, style
from ...drawing.figure import Figure
from ...drawing.panels import plotly_panels
from ..sweep_results import Sweep
from .curve import Curve, points_of
from .plots import Plot, Series, places, plots_of

UPRIGHT_NAMES = 3
TALL = 100  # pixels of a plot, so that three fit a laptop's window
Position = tuple[float, float]


def plot_sweeps(sweeps: Sweep | Mapping[str, Sweep], metrics: Sequence[str] | None = None) -> Figure:
    """Plot the main metric, disparity and communication against the one axis of some sweeps.

    Args:
        sweeps: A sweep over one axis, or several over the same axis, by the names of their curves.
        metrics: The plots to draw, such as `["accuracy", "decomposition", "parity_gap"]`. By default, disparity is the
            decomposition for one sweep, and the parity gap for several.

    Returns:
        The figure. Its `data` has the mean and standard deviation over the seeds for each point.

    Raises:
        BadInput: If the sweeps do not have one common axis, or a metric is not among those offered.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> quick = fl.Experiment(task=fl.Digits(), rounds=1)
        >>> results = fl.sweep(quick, {"partition.clients": [2, 4]}, seeds=1, out=tempfile.mkdtemp())
        >>> list(plot_sweeps(results).data.metric.unique())
        ['accuracy', 'worst_client', 'megabytes']
    """
    named = _checked(sweeps)
    curves = [Curve(name, points_of(sweep), sweep) for name, sweep in named.items()]
    values = [*dict.fromkeys(value for curve in curves for value in curve.points)]
    values = [value for _, value in sorted(zip(places(values)[0], values, strict=True))]
    plots = _chosen(plots_of(curves, values), metrics)
    first = next(iter(named.values()))
    title = first._axis_title(next(iter(first.axes)))
    rows = [
        (plot.metric, plot.unit, series.name, *point)
        for plot in plots
        for series in plot.series
        for point in zip(values, series.mean, series.std, strict=True)
    ]
    data = pd.DataFrame(rows, columns=["metric", "unit", "series", "value", "mean", "std"])
    note = " ".join(dict.fromkeys(_notes(plots, curves)))
    charts = {plot.title: _chart(plot, values, title, note) for plot in plots}
    figure = plotly_panels(charts, across=1, tall=TALL)
    if not places(values)[1] and len(values) > UPRIGHT_NAMES:  # slanted names take the room of the title
        figure.update_xaxes(tickangle=-20, ticktext=[*map(literal, values)], title_text="")
    return Figure("sweeps", figure, data)


def _checked(sweeps: Sweep | Mapping[str, Sweep]) -> Mapping[str, Sweep]:
    named = sweeps if isinstance(sweeps, Mapping) else {"": sweeps}
    if not named or not all(isinstance(sweep, Sweep) for sweep in named.values()):
        raise BadInput(f'sweeps = {sweeps!r:.60} must be a result of fl.sweep, or several, as in {{"Mean": results}}')
    axes = sorted({axis for sweep in named.values() for axis in sweep.axes})
    if len(axes) != 1:
        raise BadInput(f"sweeps has the axes {axes}, but needs one common axis; for more, use results.figure()")
    return named


def _chosen(offered: list[list[Plot]], metrics: Sequence[str] | None) -> list[Plot]:
    known = {plot.metric: plot for plots in offered for plot in plots}
    if not known:
        raise BadInput("no run of these sweeps has finished; the column `reason` of their data says why")
    if metrics is None:
        return [plots[0] for plots in offered if plots]
    if not metrics or not known.keys() >= {*metrics}:
        raise BadInput(f"metrics = {metrics!r:.60} must be a list with some of {[*known]}")
    return [known[name] for name in metrics]


def _chart(plot: Plot, values: Sequence[str], title: str, note: str) -> Chart:
    at, scale = places(values)
    ticks = [(x, fill(value, 9, break_long_words=False)) for x, value in zip(at, values, strict=True)]
    x = Axis((-0.5, max(at) + 0.5), title + " (log scale)" * (scale == "log"), ticks)
    ends = [end[1] for series in plot.series for bar in _error_bars(plot, series, at) for end in bar]
    means = [mean for series in plot.series for mean in series.mean]
    y = Axis.around([*means, *ends, plot.constant], plot.unit, zero=plot.from_zero)
    if plot.log_limits:
        y = Axis(plot.log_limits, "log scale", log=True)
    marks = [*(_stack(plot, at) if plot.is_stacked else _lines(plot, at, is_joined=bool(scale)))]
    if math.isfinite(plot.constant):
        marks.append(Line(x.limits, [plot.constant] * 2, 1, (7, 4), colour="soft", name="constant prediction"))
    return Chart(x, y, marks, note=note)


def _notes(plots: Sequence[Plot], curves: Sequence[Curve]) -> Iterator[str]:
    seeds = max(len(point.rows) for curve in curves for point in curve.points.values())
    yield f"Means ± one standard deviation over up to {seeds} seeds." if seeds > 1 else "One seed."
    for plot in plots:
        if any(any(series.doubtful) for series in plot.series):
            yield "Faded parts could be chance." if plot.is_stacked else "Hollow: no better than a constant."
    for curve in curves:
        gaps = {value: point.gap for value, point in curve.points.items() if point.gap}
        yield from (f"{curve.name or 'Runs'} at {value}: {gap}." for value, gap in gaps.items())


def _error_bars(plot: Plot, series: Series, at: Sequence[float]) -> list[tuple[Position, Position]]:
    bars = []
    for x, mean, std in zip(at, series.mean, series.std, strict=True):
        if math.isfinite(std):  # on a logarithmic axis, it extends down by the same factor as up
            low = mean**2 / (mean + std) if plot.log_limits else mean - std
            bars.append(((x, low), (x, mean + std)))
    return bars


def _lines(plot: Plot, at: Sequence[float], is_joined: bool) -> Iterator[Mark]:
    for k, series in enumerate(plot.series):
        colour, symbol = style(k)["colour"], SYMBOLS[k % len(SYMBOLS)]
        nudge = 0.0 if is_joined else 0.2 * (k - (len(plot.series) - 1) / 2)
        xs = [x + nudge for x in at]
        yield Segments(_error_bars(plot, series, xs), 1.5, colour=colour)
        points = [*zip(xs, series.mean, series.doubtful, strict=True)]
        for is_known, stretch in groupby(points, lambda point: math.isfinite(point[1])):
            if is_known and is_joined:
                x, y, _ = zip(*stretch, strict=True)
                yield Line(x, y, **style(k))
        known = [point for point in points if math.isfinite(point[1])]
        for i, (place, mean, is_hollow) in enumerate(sorted(known, key=lambda point: point[2])):
            yield Points([place], [mean], symbol, hollow=is_hollow, colour=colour, name=series.name, legend=not i)


def _stack(plot: Plot, at: Sequence[float]) -> Iterator[Mark]:
    *parts, total = plot.series
    half = 0.35 * min((right - left for left, right in zip(at, at[1:], strict=False)), default=1.0)
    known = [i for i, mean in enumerate(total.mean) if math.isfinite(mean)]
    for k, part in enumerate(parts):
        for n, i in enumerate(sorted(known, key=part.doubtful.__getitem__)):
            floor = sum(lower.mean[i] for lower in parts[:k])
            sides, top = [at[i] - half, at[i] + half], floor + part.mean[i]
            opacity = 0.2 if part.doubtful[i] else 0.8
            yield Band(sides, [floor] * 2, [top] * 2, colour=part.name, opacity=opacity, name=part.name, legend=not n)
    yield Segments(_error_bars(plot, total, at), 1.5)
