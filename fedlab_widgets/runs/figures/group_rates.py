"""A run's evaluation as a panel of `disparity.rates_chart`, and as a figure."""

from __future__ import annotations

import math
from collections.abc import Sequence
from numbers import Integral
from typing import Any

from ...core.errors import BadInput
from ...core.events import Evaluated, Event, Started, Stopped
from ...disparity.predictions import ATOMS
from ...disparity.rates_chart import Panel, rates_chart
from ...drawing.chart import Chart
from ...experiments.experiment import Experiment
from ..report.predictions import group_counts, null_ranges_hold, of_events
from ..store.stored_run import StoredRun


def panel_of(e: Experiment, events: Sequence[Event], round: int | None = None, criterion: str = "parity") -> Panel:
    """The last evaluation up to a round, with its recorded bits. Only those of demographic parity are recorded.

    Raises:
        BadInput: If there are no groups to compare by then, or the counts do not support the criterion.
    """
    evaluations = [event for event in events if isinstance(event, Evaluated)]
    counted = [event for event in evaluations if event.counts is not None and (round is None or event.round <= round)]
    if round is not None and not counted:
        raise BadInput(f"round = {round} precedes the run's first prediction counts; choose a later round")
    starts = [event for event in events if isinstance(event, Started)]
    ends = [event for event in events if isinstance(event, Stopped)]
    found = of_events(e, [*starts, *counted[-1:], *ends]).under(criterion)
    last = counted[-1]
    bits = {atom: value for atom in ATOMS if (value := last.metrics.get(atom)) is not None}
    if null_ranges_hold(e, starts[0]):
        bits |= _nearest_null_ranges(evaluations, last.round)
    return Panel(
        found,
        bits if found.criterion == "parity" else {},
        overall=group_counts(last),
        acts_at_end=any(part.post_processes for part in e.fairness),
        shows_clients=not e.task.has_noisy_counts,
    )


def _nearest_null_ranges(evaluations: Sequence[Evaluated], round: int) -> dict[str, float]:
    """Their upper ends, which are not recorded in every round."""
    ranged = [event for event in evaluations if event.metrics.get("unique_hi") is not None]
    if not ranged:
        return {}
    nearest = min(ranged, key=lambda event: abs(event.round - round))
    return {f"{atom}_hi": nearest.metrics[f"{atom}_hi"] or 0.0 for atom in ATOMS}


def rates(run: StoredRun, round: int | None = None) -> tuple[Chart, list[dict[str, Any]]]:
    """The chart of a round, by default the last, and a row for each of its lines and dots."""
    if round is not None and (isinstance(round, bool) or not isinstance(round, Integral) or round > len(run.rows)):
        raise BadInput(f"round = {round!r} must be an integer from 1 to {len(run.rows)}")
    panel = panel_of(run.experiment, run.events, round)
    dots = panel.dots[""]
    places = [("all", *panel.lines[""]), *zip(map(panel.place_name, range(len(dots.rate))), *dots, strict=True)]
    rows = [
        {"client": client, "group": group, "n": n, "selection rate": rate}
        for client, people, each in places
        for group, n, rate in zip(panel.predictions.groups, people, each, strict=True)
        if not math.isnan(rate)
    ]
    return rates_chart([panel]), rows
