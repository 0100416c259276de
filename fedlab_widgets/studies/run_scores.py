"""What a leaderboard and tuning read from a finished run."""

from __future__ import annotations

import math
from statistics import fmean

from ..core.events import Evaluated, Started
from ..core.spec.part import parts_in
from ..runs.report.run_metrics import TOTALS
from ..runs.run import Run

CONSTANT = "constant_accuracy"


def scored(metric: str) -> str:
    """The column of a sweep's data that has a metric as leaderboards score it."""
    return metric if metric in TOTALS else f"scored_{metric}"


def run_scores(run: Run, metrics: list[str]) -> dict[str, float]:
    """Each metric's mean over the run's evaluations, or its final value if a part post-processes the model."""
    rounds = {event.round for event in run.events if isinstance(event, Evaluated)}
    rows = [row for row in run.rows if row["round"] in rounds]
    if any(part.post_processes for part in parts_in(run.experiment)):
        rows = rows[-1:]
    found = {CONSTANT: next(event.majority for event in run.events if isinstance(event, Started))}
    for metric in set(metrics) - TOTALS:
        found[scored(metric)] = fmean(math.nan if row.get(metric) is None else row[metric] for row in rows)
    return found
