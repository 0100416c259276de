"""A run's convergence as inline SVG, which needs no kernel, no widget and no network."""

from __future__ import annotations

from ...drawing.svg import svg
from ..figures.over_rounds import convergence
from ..store.stored_run import StoredRun
from .headline_metric import headline_of


def accuracy_picture(run: StoredRun, width: int = 600) -> str:
    """The headline metric by round, of a run with at least one evaluation."""
    return svg(convergence(run).chart, f"{headline_of(run.experiment, run.events).label} by round", width)
