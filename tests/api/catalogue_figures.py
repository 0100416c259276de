"""The catalogue's figures: for each of five problems, the recipes beside their baselines."""

from __future__ import annotations

from itertools import cycle
from typing import NamedTuple

import numpy as np
import plotly.graph_objects as go
from plotly.subplots import make_subplots

from ..stored_png import store_figure, stored_values
from .comparisons import comparisons
from .measurements import FILE, Store
from .scores import METRICS, rows


class Plot(NamedTuple):
    title: str
    recipes: str   # each with its first comparison; the figure appears in the group of the first
    metrics: str = "accuracy"


FIGURES = {
    "skew": Plot("Label skew on Digits: 20 clients, Dirichlet α = 0.1",
                 "fedprox scaffold feddyn fednova moon fedsam fedavgm fedadam fedyogi fedadagrad fedexp"),
    "attacks": Plot("Non-IID Digits: two of ten clients send their update times −3",
                    "krum multi-krum trimmed-mean geometric-median flag centred-clipping norm-clipping foolsgold"),
    "bytes": Plot("Compression on Adult", "qsgd fedpaq signsgd-ef powersgd random-mask drive stable-rps",
                  "upload accuracy"),
    "privacy": Plot("Differential privacy on Adult; the clients and the protected unit differ by recipe",
                    "dp-fedavg dp-fedavg-adaptive distributed-dp local-dp dp-sgd-local bag-labels", "accuracy epsilon"),
    "fairness": Plot("Group fairness on Adult: two clients, skewed by sex",
                     "parity-penalty reweighing fairfed pid-steered fedfb fedminmax fair-thresholds",
                     "parity_gap accuracy"),
}
MARKERS = (("#0072b2", "circle", 0), ("#d55e00", "diamond", 0.22), ("#777777", "square", -0.22))


def series(plot: Plot, store: Store) -> dict[str, dict[str, list[list[float]]]]:
    """By metric and label, the [position, mean, least, greatest] of each recipe."""
    found: dict = {metric: {} for metric in plot.metrics.split()}
    for position, name in enumerate(plot.recipes.split()):
        own, *others = rows(next(each for each in comparisons() if each.recipe == name), store)
        for row in (own._replace(label="Recipe"), *(other for other in others if other.experiment)):
            for metric, points in found.items():
                if np.isfinite(values := row.values[metric]).all():
                    summary = [position, values.mean(), values.min(), values.max()]
                    points.setdefault(row.label, []).append(np.round(summary, 4).tolist())
    return found


def contents(plot: Plot, store: Store) -> str:
    """What a figure shows. Its file keeps this text, so that a test needs no browser."""
    return ascii((plot, series(plot, store)))


def figure(plot: Plot, store: Store) -> go.Figure:
    panels, names = series(plot, store), plot.recipes.split()
    drawn = make_subplots(cols=len(panels), shared_yaxes=True, horizontal_spacing=0.06)
    for column, (metric, traces) in enumerate(panels.items(), 1):
        for (label, points), (colour, symbol, offset) in zip(traces.items(), cycle(MARKERS)):
            position, mean, least, greatest = np.transpose(points)
            drawn.add_scatter(x=mean, y=position + offset, name=label, mode="markers", showlegend=column == 1, row=1,
                              col=column, marker={"color": colour, "symbol": symbol, "size": 6 if offset else 9},
                              error_x={"array": greatest - mean, "arrayminus": mean - least, "width": 0,
                                       "thickness": 1})
        drawn.update_xaxes(title=METRICS[metric].label, rangemode="normal" if metric == "accuracy" else "tozero",
                           col=column)
        if metric == "epsilon":
            drawn.update_xaxes(type="log", dtick=1, col=column)
    drawn.update_yaxes(tickvals=list(range(len(names))), ticktext=names, range=[len(names) - 0.5, -0.5], zeroline=False)
    return drawn.update_layout(
        template="plotly_white", width=700, height=150 + 30 * len(names), margin={"l": 10, "r": 20, "t": 90, "b": 50},
        title={"text": f"{plot.title}<br><sup>Mean and range over the seeds of the table</sup>", "font_size": 15,
               "x": 0.02, "y": 0.94}, legend={"orientation": "h", "y": 1, "yanchor": "bottom"})


def stale_figures(store: Store) -> list[str]:
    return [name for name, plot in FIGURES.items()
            if stored_values(FILE.with_name(f"{name}.png")) != contents(plot, store)]


def write_figures(store: Store) -> None:
    """Draw the figures whose values have changed. This needs Chrome."""
    for name in stale_figures(store):
        plot = FIGURES[name]
        store_figure(FILE.with_name(f"{name}.png"), figure(plot, store).to_image("png", scale=2), contents(plot, store))
