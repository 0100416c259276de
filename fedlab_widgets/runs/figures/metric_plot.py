"""The figure of `Run.plot`: one column of the history over the rounds."""

from __future__ import annotations

import math

import pandas as pd

from ...core.errors import BadInput
from ...drawing.chart import Axis, Band, Chart, Line, Mark, Points
from ...drawing.figure import Figure
from ...drawing.plotly_figure import plotly_figure
from ..report.headline_metric import headlines_of
from ..report.primary_metric import PrimaryMetric
from ..report.run_metrics import describe
from ..store.stored_run import StoredRun
from .over_rounds import AXES, positions

# Elsewhere these names stand for totals, but the history has the value of each round.
PER_ROUND = {
    "bytes_up": "Upload per round (bytes)",
    "bytes_down": "Download per round (bytes)",
    "seconds": "Training time per round (s)",
    "simulated": "Simulated time per round (s)",
}


def metric_plot(run: StoredRun, column: str | None, x: str) -> Figure:
    """See `Run.plot`."""
    if not run.rows:
        raise BadInput(f"{run.path} has no finished round to plot yet")
    primary = PrimaryMetric.of(run.events)
    column = primary.name if column is None else column
    table = _table(run, column, x)
    metric = describe(column, primary, headlines_of(run.experiment, run.events))
    across = table[AXES[x][0]].tolist()
    mean = metric.factor * table[column]
    marks: list[Mark] = [Line(across, mean.tolist(), 2.5, name=metric.label, colour="blue", legend=False)]
    if len(table) == 1:  # a line through one point is invisible
        marks.append(Points(across, mean.tolist(), colour="blue"))
    values, note = mean.tolist(), ""
    if run.replicates:
        deviation = metric.factor * table["std"].fillna(0)
        low, high = (mean - deviation).tolist(), (mean + deviation).tolist()
        marks.insert(0, Band(across, low, high, colour="blue", opacity=0.2))
        values, note = low + high, f"Mean ± standard deviation of {1 + len(run.replicates)} seeds."
    horizontal = Axis.between(across[0], across[-1], AXES[x][1], whole=x == "rounds")
    vertical = Axis.around(values, PER_ROUND.get(column, metric.title))
    return Figure(column, plotly_figure(Chart(horizontal, vertical, marks, note=note)), table)


def _table(run: StoredRun, column: str, x: str) -> pd.DataFrame:
    """The position and the seeds' mean of each round that has a finite value, with their standard deviation."""
    numbers = run.history.select_dtypes("number").replace([math.inf, -math.inf], math.nan).dropna(axis=1, how="all")
    if not isinstance(column, str) or column not in numbers:
        names = ", ".join(numbers.columns.drop("round"))
        raise BadInput(f"metric = {column!r:.60} has no finite values in this run's history; choose one of {names}")
    by_seed = pd.concat([each.history.get(column) for each in (run, *run.replicates)], axis=1)
    across = positions(run, x)
    table = pd.DataFrame({"round": numbers["round"], AXES[x][0]: across})
    table[column] = by_seed.mean(axis=1)
    if run.replicates:
        table["std"] = by_seed.std(axis=1)
    return table[numbers[column].notna()].reset_index(drop=True)
