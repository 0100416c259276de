"""The table of the advice: what each kind of thresholds gains and costs."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

from ...core.errors import BadInput
from ...core.language import numerals, translate
from ...disparity.predictions import Predictions
from ...experiments.experiment import Experiment
from ...parts.fairness.releases import mechanisms, releases_of
from ...runs.report.threshold_choices import threshold_choices, with_scope
from ...runs.store.stored_run import StoredRun
from .plotted_run import Choices


def changes_for(found: Predictions, e: Experiment, scope: str) -> dict[str, Any] | None:
    """The changes that select these thresholds. A private run gets them only if it protects their histograms too."""
    changes = {"fairness": with_scope(e, scope, found.criterion)}
    try:
        changed = e.changed(**changes)
    except BadInput:  # the method or the privacy mechanism does not allow it
        return None
    has_epsilon = found.private or mechanisms(e)  # masks alone would not keep it
    protected = [release.part for release in releases_of(changed) if release.unit or not has_epsilon]
    is_exposed = any(part.post_processes and not part.stays and part not in protected for part in changed.fairness)
    return None if changed == e or (e.is_private and is_exposed) else changes


def choices_of(path: Path, found: Predictions, e: Experiment) -> Choices:
    """The table of a run that has ended; empty if thresholds do not apply, or if it hides its exact counts."""
    if found.private or len(found.labels) != 2:
        return Choices()
    try:
        frame = threshold_choices(StoredRun(path), found.criterion, objects={})
    except BadInput:
        return Choices()
    titles = {
        "accuracy": translate("Accuracy"),
        "global_gap": translate("Global gap"),
        "local_gap": translate("Local gap"),
    }
    names = {
        "none": translate("No thresholds"),
        "global": translate("Global thresholds"),
        "local": translate("Local thresholds"),
        "both": translate("Global and local"),
    }
    head = [titles.get(column, column.replace("_", " ").capitalize()) for column in frame]
    rows = [(scope, names[scope], [*map(_cell, frame, values)]) for scope, values in frame.iterrows()]
    caption = translate(
        "This model on {n:,} validation samples, with gaps in points. The local gap is the mean within clients, and "
        "includes their sampling error.",
        n=frame.attrs["samples"],
    )
    caption = " ".join([caption, *(translate("Note: {text}.", text=text) for text in frame.attrs["warnings"])])
    return Choices(caption, head, rows, {scope: changes_for(found, e, scope) for scope in frame.index})


def _cell(column: str, value: float) -> str:
    if math.isnan(value):
        return "–"
    return numerals(f"{100 * value:.1f}") + ("" if column.endswith("_gap") else "%")
