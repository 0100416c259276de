"""The fairness frontier: the best accuracy within limits on global and local disparity, and a run's path."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pandas as pd
import plotly.graph_objects as go

from ..core.errors import BadInput
from ..drawing.chart import BEHIND_TEXT, Axis, Chart, Contours, Label, Line, Mark, Points
from ..drawing.figure import Figure
from ..drawing.plotly_figure import plotly_figure
from .limits import Frontier
from .reading import percent

LEVELS = 8     # contours, at most
APART = 0.13   # of an axis, between ticks
COLUMNS = ("round", "global_disparity", "local_disparity", "accuracy")


def figure(front: Frontier, path: pd.DataFrame | None = None, chosen: tuple[float, float] | None = None) -> go.Figure:
    """`frontier_chart` as a plotly figure: its first trace is the contours, its last the chosen limits."""
    return plotly_figure(frontier_chart(front, path, chosen))


def frontier_figure(front: Frontier) -> Figure:
    """The contours alone, with a row of data for each pair of limits."""
    grid = pd.MultiIndex.from_product([front.global_limits, front.local_limits], names=["global_limit", "local_limit"])
    note = f"Upper bound on accuracy on these samples {front.scope}. At the square: {front.accuracy[0, 0]:.2%}."
    chart = frontier_chart(front)   # in a printed column, the corner's label would cover those of the contours
    chart = replace(chart, marks=[mark for mark in chart.marks if not isinstance(mark, Label)], note=note)
    return Figure("frontier", plotly_figure(chart), grid.to_frame(index=False).assign(accuracy=front.accuracy.ravel()))


def frontier_chart(front: Frontier, path: pd.DataFrame | None = None,
                   chosen: tuple[float, float] | None = None) -> Chart:
    """Contours over both limits. The axes are square roots of bits, since accuracy rises like them from zero.

    Args:
        front: The best accuracy on a grid of limits.
        path: One row per round with `COLUMNS` and, optionally, `best`: the best accuracy at that round's disparities.
        chosen: The (global, local) limits to mark, in bits. Limits beyond the grid are marked at its edge.

    Raises:
        BadInput: For a grid with one row or column or an infinite limit, and a path without these columns or a round.
    """
    rows = _rounds(path)
    x, y, z = front.local_limits, front.global_limits, front.accuracy
    if min(z.shape) < 2:
        raise BadInput(f"front has {z.shape[0]} x {z.shape[1]} limits; contours need two of each; use more limits")
    if np.inf in (x[-1], y[-1]):
        raise BadInput("front has an infinite limit, which has no place on an axis; use finite limits")
    step = next((s for s in (0.001, 0.002, 0.005, 0.01, 0.02, 0.05) if np.ptp(z) / s <= LEVELS), 0.1)
    tips = [[f"global ≤ {g:.4f}, local ≤ {l:.4f} bits\nbest accuracy {best:.2%}"
             for l, best in zip(x, row, strict=True)] for g, row in zip(y, z, strict=True)]
    corner = (x[0] ** 0.5, y[0] ** 0.5)
    marks = [Contours(np.sqrt(x), np.sqrt(y), z, step, tips, colour="blue", opacity=BEHIND_TEXT),
             Points([corner[0]], [corner[1]], "square", 10),
             Label(corner, f"{'strictest' if any(corner) else 'no disparity'}: {percent(z[0, 0], 2)}", "start",
                   (10, 12), bold=True, plate=True), *_path(rows)]
    if chosen is not None:
        at = roots(front, *chosen)
        marks.append(Points([at[0]], [at[1]], "x", 11, name="chosen limits"))
    return Chart(_axis("local", x, rows), _axis("global", y, rows), marks, height=320)


def roots(front: Frontier, most_global: float, most_local: float) -> tuple[float, float]:
    """The position of two limits in the chart, or on its edge."""
    x, y = front.local_limits, front.global_limits
    return float(np.clip(most_local, x[0], x[-1]) ** 0.5), float(np.clip(most_global, y[0], y[-1]) ** 0.5)


def _axis(kind: str, limits: np.ndarray, rows: pd.DataFrame) -> Axis:
    start, end = limits[0] ** 0.5, max([limits[-1], *rows[f"{kind}_disparity"]]) ** 0.5
    margin = 0.02 * (end - start)
    return Axis((start - margin, end + margin), f"Limit on {kind} disparity (bits)",
                [(bits**0.5, f"{bits:g}") for bits in _ticks(end**2) if bits >= limits[0]])


def _path(rows: pd.DataFrame) -> list[Mark]:
    """A line with a dot per round; the first round is a ring, the last a diamond."""
    if not len(rows):
        return []
    x, y = np.sqrt(rows.local_disparity).tolist(), np.sqrt(rows.global_disparity).tolist()
    tips = [f"round {row.round:.0f}: accuracy {row.accuracy:.2%}\nglobal {row.global_disparity:.4f}, local "
            f"{row.local_disparity:.4f} bits" for row in rows.itertuples()]
    first, last = (f"round {row['round']:.0f}: {percent(row.accuracy)}"
                   + (f", at best {percent(row.best)}" if np.isfinite(row.best) else "")
                   for row in (rows.iloc[0], rows.iloc[-1]))
    inner = slice(1, -1, 1 + len(rows) // 60)
    ring = Points(x[:1], y[:1], size=12, hollow=True, tips=tips[:1], name=first, colour="vermillion")
    return [Line(x, y, 6, colour="card"), Line(x, y, 2.5, colour="vermillion"),
            Points(x[inner], y[inner], size=6, tips=tips[inner], colour="vermillion"),
            *[ring] * (len(x) > 1),
            Points(x[-1:], y[-1:], "diamond", 14, tips=tips[-1:], name=last, colour="vermillion")]


def _rounds(path: pd.DataFrame | None) -> pd.DataFrame:
    """The evaluated rounds of a path."""
    if path is None:
        return pd.DataFrame(columns=[*COLUMNS, "best"])
    missing = [c for c in COLUMNS if c not in getattr(path, "columns", ())]
    if missing:
        raise BadInput(f"path lacks {', '.join(missing)}; pass a table with the columns {', '.join(COLUMNS)}")
    rows = path.reindex(columns=[*COLUMNS, "best"]).dropna(subset=[*COLUMNS]).astype(float)
    if not len(rows):
        raise BadInput("path has no round with its disparity and accuracy; omit it, or train for more rounds")
    return rows


def _ticks(end: float) -> list[float]:
    """0 and round numbers of bits that lie apart on a scale of square roots."""
    power = int(np.floor(np.log10(end))) if end > 0 else 0
    kept = [0.0]
    for bits in (round(d * 10.0**p, -p) for p in range(power, power - 4, -1) for d in (5, 3, 2, 1)):
        above = np.sqrt(kept[-1]) if len(kept) > 1 else np.inf
        if bits <= end * 1.001 and APART * np.sqrt(end) < np.sqrt(bits) <= above - APART * np.sqrt(end):
            kept.append(bits)
    return kept
