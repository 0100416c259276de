"""What accuracy the bytes of several runs bought: one line a run over the megabytes its clients sent, on a log axis.

`Run.figure("accuracy_per_mb")` shows one run, up and down together; this compares codecs, which change what goes up,
and with `both_ways` also ways to learn that share their bytes out differently, such as a server and gossip.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

import pandas as pd

from ...core.errors import BadInput
from ...drawing.chart import SYMBOLS, Axis, Chart, Line, style
from ...drawing.figure import Figure
from ...drawing.plotly_figure import plotly_figure
from ...drawing.short_names import shortened
from ..report.primary_metric import PrimaryMetric
from ..store.stored_run import StoredRun
from .over_rounds import started

if TYPE_CHECKING:
    from ..run import Run

TINTS = ("ink", "blue", "vermillion", "green", "purple", "orange", "sky", "yellow")


def accuracy_per_megabyte(runs: Mapping[str, Run] | Iterable[Run], both_ways: bool = False) -> Figure:
    """Plot the primary test metric against the cumulative upload of all clients.

    Each run is one line, averaged over its seeds, with a marker at its end.

    Args:
        runs: Runs by name, or runs alone, which are then named after their codecs.
        both_ways: Count downloads as well.

    Returns:
        A figure. Its `data` has one row per run and evaluation, with the minimum and maximum over seeds.

    Raises:
        BadInput: If there are no runs, two have the same name, their primary metrics differ, or one sent nothing.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.accuracy_per_megabyte([fl.run(fl.recipe(name)) for name in ("fedavg", "qsgd")])  # doctest: +SKIP
    """
    if not isinstance(runs, Mapping):
        runs = list(runs)
        named = {run.experiment.encode.name: run for run in runs}
        if len(named) < len(runs):
            raise BadInput("runs share a codec, so their names would be equal; pass a dictionary of names and runs")
        runs = named
    if not runs:
        raise BadInput("runs is empty; pass at least one finished run")
    if len(metrics := {run.metric for run in runs.values()}) > 1:
        raise BadInput(f"runs have different primary metrics ({', '.join(sorted(metrics))}); compare runs of one task")
    metric = PrimaryMetric.of(next(iter(runs.values())).events)
    digits = ".1%" if metric.in_percent else ".4g"
    sent = "MB" if both_ways else "MB up"
    table = pd.concat([_bought(name, run, sent) for name, run in runs.items()], ignore_index=True)
    marks, names = [], shortened(table["run"].unique(), 60)
    for i, (_, rows) in enumerate(table.groupby("run", sort=False)):
        x, y = rows[sent].tolist(), rows[metric.name].tolist()
        tips = [f"{score:{digits}} ({row.lowest:{digits}} to {row.highest:{digits}}), round {row.round}, {mb:.3g} MB\n"
                f"{names[i]}" for mb, score, row in zip(x, y, rows.itertuples(), strict=True)]
        look = style(i) | {"name": names[i], "colour": TINTS[i % len(TINTS)]}
        marks += [Line(x, y, tips=tips, legend=False, **look),   # the legend shows the end: the marker on its line
                  Line(x[-1:], y[-1:], symbol=SYMBOLS[i % len(SYMBOLS)], size=9, hover=False, **look)]
    rows = {started(run).test_rows for run in runs.values()}
    of = f" ({rows.pop():,} test samples)" if len(rows) == 1 else ""
    title = "Upload and download of all clients (MB)" if both_ways else "Upload of all clients (MB)"
    chart = Chart(Axis((table[sent].min() / 1.1, table[sent].max() * 1.2), title, log=True),
                  Axis.around(table[metric.name], metric.title + of, metric.in_percent), marks, height=327)
    return Figure("accuracy_per_megabyte", plotly_figure(chart), table)


def _bought(name: str, run: StoredRun, column: str) -> pd.DataFrame:
    """A row a reading: the round, MB so far ("MB up", or "MB" both ways), and accuracy over the seeds."""
    some = []
    for one in (run, *run.replicates):
        if not len(one.history):
            raise BadInput(f"{one.path} has no finished round yet; resume it first")
        read = one.history[one.history.reindex(columns=[run.metric])[run.metric].notna()]
        if not len(read):
            raise BadInput(f"{one.path} has no evaluation of {run.metric}; add fl.Accuracy() to evaluate.readings")
        bytes = one.history.bytes_up + (one.history.bytes_down if column == "MB" else 0)
        sent = bytes.cumsum() / 1e6
        if not sent.iloc[-1]:
            raise BadInput(f"{one.path} uploaded nothing, which a logarithmic axis cannot show; leave it out")
        some.append(pd.DataFrame({"round": read["round"].astype(int), column: sent[read.index],
                                  "score": read[run.metric]}))
    by = pd.concat(some).query(f"`{column}` > 0").groupby("round")
    return pd.DataFrame({"run": name, "round": list(by.groups), column: by[column].mean().values,
                         run.metric: by.score.mean().values, "lowest": by.score.min().values,
                         "highest": by.score.max().values, "seeds": by.size().values})
