"""The figure of `Run.plot`: columns of the history over the rounds."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd
import plotly.graph_objects as go

from ...core.errors import BadInput
from ...drawing.chart import Axis, Band, Chart, Line, Mark, Points, style
from ...drawing.figure import Figure
from ...drawing.panels import plotly_panels
from ...drawing.plotly_figure import plotly_figure
from ..report.headline_metric import headlines_of
from ..report.primary_metric import PrimaryMetric
from ..report.run_metrics import Metric, describe, guarantee
from ..store.stored_run import StoredRun
from .over_rounds import AXES, epsilon_title, positions

# Elsewhere these names stand for the totals of a run.
TITLES = {
    "bytes_up": "Upload per round (bytes)",
    "bytes_down": "Download per round (bytes)",
    "seconds": "Training time per round (s)",
    "simulated": "Simulated time per round (s)",
    "trips": "Client updates so far",
}
SHARED_AXES = {"train_loss": "loss", "bytes_down": "bytes_up"}  # besides these, percentages share an axis


def metric_plot(run: StoredRun, metric: str | Sequence[str] | None, x: str) -> Figure:
    """See `Run.plot`."""
    if not run.rows:
        raise BadInput(f"{run.path} has no finished round to plot yet")
    primary = PrimaryMetric.of(run.events)
    columns: list[Any] = [*metric] if isinstance(metric, (list, tuple)) and metric else [metric or primary.name]
    test_columns = {f"test_{name}": name for name in (primary.name, "loss") if f"test_{name}" not in run.history}
    columns = [test_columns.get(column, column) if isinstance(column, str) else column for column in columns]
    table = _table(run, columns, x)
    spent = guarantee(run) if "epsilon" in columns else None
    titles = TITLES | ({"epsilon": epsilon_title(spent)} if spent else {})
    panels: dict[str, list[Metric]] = {}
    for column in dict.fromkeys(columns):
        each = describe(column, primary, headlines_of(run.experiment, run.events))
        each = replace(each, label=titles.get(column, each.label))
        panels.setdefault(each.unit or SHARED_AXES.get(column, column), []).append(each)
    charts = {panel: _chart(run, table, metrics, x, columns) for panel, metrics in panels.items()}
    if spent and spent.caveats:
        charts["epsilon"] = replace(charts["epsilon"], note=str(spent))
        table = table.rename(columns={"epsilon": f"epsilon{spent.qualification}"})
    return Figure("_and_".join(columns), _drawn(charts, panels), table)


def _chart(run: StoredRun, table: pd.DataFrame, metrics: Sequence[Metric], x: str, columns: list[str]) -> Chart:
    """The metrics of one axis. Each takes its style from its place among all `columns`, since they share a legend."""
    marks: list[Mark] = []
    values: list[float] = []
    for each in metrics:
        i = columns.index(each.name)
        rounds = table.dropna(subset=each.name)
        across, mean = rounds[AXES[x][0]].tolist(), each.factor * rounds[each.name]
        colour, dash = style(i)["colour"], style(i)["dash"]
        values += mean.tolist()
        if run.replicates:
            deviation = each.factor * rounds[f"{each.name} std"].fillna(0)
            low, high = (mean - deviation).tolist(), (mean + deviation).tolist()
            marks.append(Band(across, low, high, colour=colour, opacity=0.2))
            values += low + high
        marks.append(Line(across, mean.tolist(), 2.5, dash, name=each.title, colour=colour, legend=len(metrics) > 1))
        if len(rounds) == 1:  # a line through one point is invisible
            marks.append(Points(across, mean.tolist(), colour=colour))
    horizontal = Axis.between(table[AXES[x][0]].min(), table[AXES[x][0]].max(), AXES[x][1], whole=x == "rounds")
    vertical = Axis.around(values, metrics[0].title if len(metrics) == 1 else "")
    note = f"Mean ± standard deviation of {1 + len(run.replicates)} seeds." if run.replicates else ""
    return Chart(horizontal, vertical, marks, note=note)


def _drawn(charts: Mapping[str, Chart], panels: Mapping[str, Sequence[Metric]]) -> go.Figure:
    """One chart, or several under one another, each under the titles of its metrics."""
    if len(charts) == 1:
        return plotly_figure(*charts.values())
    titled = {}
    for panel, chart in charts.items():
        title = ", ".join(each.title for each in panels[panel])
        titled[title] = replace(chart, y=replace(chart.y, title=""))
    return plotly_panels(titled, across=1, tall=130)


def _table(run: StoredRun, columns: Sequence[Any], x: str) -> pd.DataFrame:
    """The rounds that have a finite value, with their positions, the seeds' means and their standard deviations."""
    numbers = run.history.select_dtypes("number").replace([math.inf, -math.inf], math.nan).dropna(axis=1, how="all")
    across = positions(run, x)
    table = pd.DataFrame({"round": numbers["round"], AXES[x][0]: across})
    for column in columns:
        if not isinstance(column, str) or column not in numbers:
            names = ", ".join(numbers.columns.drop("round"))
            raise BadInput(f"metric = {column!r:.60} must be a column of the history with finite values: {names}")
        by_seed = pd.concat([each.history.get(column) for each in (run, *run.replicates)], axis=1)
        table[column] = by_seed.mean(axis=1).where(numbers[column].notna())
        if run.replicates:
            table[f"{column} std"] = by_seed.std(axis=1)
    return table.dropna(subset=[*columns], how="all").reset_index(drop=True)
