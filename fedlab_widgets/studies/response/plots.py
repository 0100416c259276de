"""What the three plots show for some curves: the main metric, disparity and communication."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from ...core.language import translate
from ...drawing.theme import ATOMS
from ...runs.comparison.record import Record
from ...runs.report.run_metrics import BALANCED, GAPS, column_of, describe
from ..sweep_chart import positions
from .curve import Curve, Point

NO_PRIVACY = "no DP"  # stands for an infinite epsilon, so it follows the numbers of an axis
WIDE_RATIO = 30  # between an error's largest and smallest mean, from which a linear axis hides all but the largest


class Series(NamedTuple):
    """The means and standard deviations at each value. A `doubtful` one is drawn hollow or faded."""

    name: str
    mean: list[float]
    std: list[float]
    doubtful: list[bool]


@dataclass(frozen=True)
class Plot:
    """One metric with a series for each curve or, if it `is_stacked`, the parts of the last curve and their total.

    Values are in the `unit`. `constant` is the value of a constant prediction. With `log_limits`, the vertical axis
    is logarithmic.
    """

    metric: str
    title: str
    unit: str
    series: list[Series]
    from_zero: bool = False
    is_stacked: bool = False
    constant: float = math.nan
    log_limits: tuple[float, float] | None = None


def places(values: Sequence[str]) -> tuple[list[float], str]:
    """Where values lie, in units of their mean distance, and the scale: "linear", "log", or "" for categories.

    >>> places(["0.1", "1", "10", NO_PRIVACY])
    ([0.0, 1.0, 2.0, 3.0], 'log')
    """
    numbers = [value for value in values if value != NO_PRIVACY]
    if len(numbers) < 2:
        return [float(i) for i in range(len(values))], ""
    at, scale = positions(tuple(numbers))
    step = (max(at) - min(at)) / (len(at) - 1)
    place = {value: (x - min(at)) / step for value, x in zip(numbers, at, strict=True)}
    return [place.get(value, float(len(numbers))) for value in values], scale


def plots_of(curves: Sequence[Curve], values: Sequence[str]) -> list[list[Plot]]:
    """For each of the three places, the plots that have results. The first is the default."""
    quality = [_lines(curves, values, metric) for metric in main_metrics(curves)]
    gaps = [replace(_lines(curves, values, metric), from_zero=True) for metric in (*GAPS, "group_gap")]
    parts = _decomposition(curves, values)
    disparity = [parts, *gaps] if len(curves) == 1 else [*gaps, parts]
    disparity.append(_lines(curves, values, "worst_client"))
    costs = [_bytes(curves, values, "megabytes", "Communication"), _bytes(curves, values, "upload_mb", "Upload")]
    if len({repr(record.experiment.encode) for record in _records(curves) if record.experiment}) > 1:
        costs.reverse()  # compression saves only uploads
    return [[*filter(_has_results, plots)] for plots in (quality, disparity, costs)]


def _records(curves: Sequence[Curve]) -> list[Record]:
    return [record for curve in curves for point in curve.points.values() for record in point.records.values()]


def _has_results(plot: Plot) -> bool:
    return any(math.isfinite(mean) for series in plot.series for mean in series.mean)


def main_metrics(curves: Sequence[Curve]) -> list[str]:
    """The headline of most runs, such as a backdoor's success, and then the metrics that a sweep's table leads with."""
    records = _records(curves)
    counts = Counter(column_of(record.headlines[0]) for record in records)
    sweeps = [curve.sweep for curve in curves if curve.sweep]
    primary = [sweep.metric.name for sweep in sweeps]
    common = [name for name, count in counts.items() if 2 * count >= len(records)]
    leading = [name for name in (*common, *(sweep.default_metric for sweep in sweeps)) if name not in primary]
    balanced = [name for name in BALANCED if records and all(record.curve(name) for record in records)][:1]
    if any(record.has_rare_outcome for record in records):
        leading += balanced
    return [*dict.fromkeys([*leading, *primary, *counts, *balanced])]


def _points(curve: Curve, values: Sequence[str]) -> list[Point]:
    return [curve.points.get(value, Point()) for value in values]


def _series(name: str, points: Sequence[Point], metrics: Sequence[str], factor: float = 1) -> Series:
    summaries = [point.summary(*metrics) for point in points]
    means = [factor * mean for mean, _ in summaries]
    deviations = [factor * std for _, std in summaries]
    return Series(name, means, deviations, [point.is_like_constant for point in points])


def _lines(curves: Sequence[Curve], values: Sequence[str], name: str) -> Plot:
    sweeps = [curve.sweep for curve in curves if curve.sweep and name in curve.sweep.data]
    metric = sweeps[0].describe(name) if sweeps else describe(name)
    series = [_series(curve.name, _points(curve, values), [name], metric.factor) for curve in curves]
    records = _records(curves)
    constant = next((record.metric.baseline for record in records if record.metric.name == name), math.nan)
    plot = Plot(name, translate(metric.label), metric.unit, series, constant=metric.factor * constant)
    return plot if metric.unit or metric.higher_is_better else replace(plot, log_limits=_log_limits(plot))


def _log_limits(plot: Plot) -> tuple[float, float] | None:
    means = [mean for series in plot.series for mean in series.mean if math.isfinite(mean)]
    if not means or not 0 < WIDE_RATIO * min(means) < max(means):
        return None
    shown = [*means, plot.constant] if plot.constant > 0 else means
    return min(shown) / 2, max(shown) * 2


def _bytes(curves: Sequence[Curve], values: Sequence[str], name: str, title: str) -> Plot:
    return replace(_lines(curves, values, name), title=translate(title), unit="MB", from_zero=True, log_limits=None)


def _decomposition(curves: Sequence[Curve], values: Sequence[str]) -> Plot:
    points = _points(curves[-1], values)
    series = []
    for atom in ATOMS:
        could_be_chance = [point.summary(atom)[0] <= point.summary(f"{atom}_hi")[0] for point in points]
        series.append(_series(atom, points, [atom])._replace(doubtful=could_be_chance))
    series.append(_series("total", points, [*ATOMS]))
    title = translate("Disparity decomposition") + f": {curves[-1].name}" * (len(curves) > 1)
    return Plot("decomposition", title, "bits", series, from_zero=True, is_stacked=True)
