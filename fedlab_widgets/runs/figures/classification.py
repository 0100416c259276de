"""The confusion matrix and the ROC curves of the model that a run reports."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np

from ...core.errors import BadInput
from ...core.user_code.cpu_only import cpu_only
from ...drawing.chart import BEHIND_TEXT, Axis, Cells, Chart, Label, Line, Mark, Points, Shades, style
from ...drawing.short_names import shortened
from ..export.held_out import HeldOut, held_out_indices
from ..store.stored_run import StoredRun
from .over_rounds import started

MOST_NAMED = 12   # classes with counts in their cells, and with curves in the legend
MOST_TICKS = 20
MOST_CELLS = 100   # along each axis; more would be smaller than a few pixels, and each adds a tooltip to the notebook


def confusion(run: StoredRun, _: str) -> tuple[Chart, dict[str, Any]]:
    """Counts by true and predicted class. Shades are shares of the true class, so that rare classes show.

    With more than `MOST_CELLS` classes, a cell pools consecutive ones. The table still has every pair.
    """
    held = _predictions(run, "confusion")
    labels = list(held.labels)
    if held.predictions.max() >= len(labels):   # the model has more outputs than the data have classes
        labels.append("(other)")
    table = np.zeros((len(labels), len(labels)), dtype=int)
    np.add.at(table, (held.targets, held.predictions.clip(max=len(labels) - 1)), 1)
    step = math.ceil(len(labels) / MOST_CELLS)
    counts, names = _pooled(table, shortened(labels, 16), step)
    size, pooling = len(names), f" Each cell pools {step} classes." * (step > 1)
    shares = counts / counts.sum(1, keepdims=True).clip(min=1)
    tips = [[f"{names[i]} predicted as {names[j]}: {counts[i, j]:,} ({shares[i, j]:.1%})" for j in range(size)]
            for i in range(size)]
    marks: list[Mark] = [Cells(shares.tolist(), tips)]
    if size <= MOST_NAMED:
        marks += [Label((j, i), f"{count:,}") for (i, j), count in np.ndenumerate(counts)]
    ticks = [*enumerate(shortened(labels, 16)[::step])][::math.ceil(size / MOST_TICKS)]
    chart = Chart(Axis((-0.5, size - 0.5), "Predicted class", ticks), Axis((size - 0.5, -0.5), "True class", ticks),
                  marks, shades=Shades(0, 1, strongest=BEHIND_TEXT, legend=False),
                  note=f"{_source(run, held)} Shades are shares of each row.{pooling}")
    return chart, {"true": np.repeat(labels, len(labels)), "predicted": labels * len(labels), "count": table.flatten()}


def _pooled(counts: np.ndarray, names: Sequence[str], step: int) -> tuple[np.ndarray, list[str]]:
    """The counts and names of blocks of so many consecutive classes."""
    starts = range(0, len(names), step)
    blocks = [names[start:start + step] for start in starts]
    pooled = np.add.reduceat(np.add.reduceat(counts, starts, axis=0), starts, axis=1)
    return pooled, [block[0] if len(block) == 1 else f"{block[0]} to {block[-1]}" for block in blocks]


def roc(run: StoredRun, _: str) -> tuple[Chart, dict[str, Any]]:
    """The curve of the positive class with the point of the model's decisions, or of each class against the rest."""
    from sklearn.metrics import auc, roc_curve  # slow to import

    held = _predictions(run, "roc")
    classes = range(len(held.labels)) if held.positive is None else [held.positive]
    defined = [k for k in classes if 0 < (held.targets == k).mean() < 1]
    if not defined or held.probabilities is None or not np.isfinite(held.probabilities).all():
        raise BadInput(f"figure = 'roc' needs finite predictions, and {held.on} samples both of the positive class and "
                       "of another; hold out more samples, or draw confusion")
    marks: list[Mark] = [Line([0, 1], [0, 1], 1, (4, 4), name="chance", colour="soft", rank=2)]
    names, areas, table = shortened(held.labels, 24), [], []
    for i, k in enumerate(defined):
        actual, predicted = held.targets == k, held.predictions == k
        x, y, thresholds = roc_curve(actual, held.probabilities[:, k])
        areas.append(auc(x, y))
        table += [(held.labels[k], *point) for point in zip(x, y, thresholds, strict=True)]
        marks.append(Line(x.tolist(), y.tolist(), name=f"{names[k]} (AUC {areas[-1]:.3f})",
                          legend=len(defined) <= MOST_NAMED, **style(i)))
        if held.positive is not None:
            marks.append(Points([predicted[~actual].mean()], [predicted[actual].mean()], name="operating point"))
    note = _source(run, held)
    if held.positive is None:
        note += f" Each class against the rest; mean AUC {np.mean(areas):.3f}."
    axes = Axis((-0.01, 1.01), "False positive rate"), Axis((-0.01, 1.01), "True positive rate")
    columns = ("class", "false positive rate", "true positive rate", "threshold")
    return Chart(*axes, marks, equal=True, note=note), dict(zip(columns, zip(*table, strict=True), strict=True))


def _predictions(run: StoredRun, name: str) -> HeldOut:
    if (kind := started(run).kind) != "classification":
        raise BadInput(f"figure = {name!r} needs one class per sample, but the task's kind is {kind}; plot the arrays "
                       "of run.predict() instead")
    run._supply({})
    checkpoint = run._checkpoint(best=run.selected_round is not None)
    with cpu_only(run.events):
        return held_out_indices(run, on=None, client=None, checkpoint=checkpoint, thresholds=True)


def _source(run: StoredRun, held: HeldOut) -> str:
    when = f"{'selected ' if run.selected_round else ''}round {held.round}"
    if held.clients is None:
        return f"{len(held.targets):,} test samples, {when}."
    return f"{len(held.targets):,} {held.on} predictions, pooled over clients, {when}."
