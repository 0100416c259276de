"""Intervals for counts that have privacy noise, or whose samples repeat persons and so are not independent."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

from ...core.data.metrics import NOISE_MARGIN
from ...core.events import Evaluated, Started
from ...disparity.group_gaps import Gap, Rate, simultaneous_gap
from ...experiments.experiment import Experiment

NEGLIGIBLE = 1.2  # samples per ID, which widen an interval by a tenth


def design_effect(start: Started) -> float:
    """The factor on a metric's variance if each ID counts as one sample. Counts cannot tell whether less would do."""
    samples = start.settings.get("samples_per_id", 1.0)
    return samples if samples > NEGLIGIBLE else 1.0


def counts_persons(e: Experiment | None) -> bool:
    """Whether evaluations count each person once, instead of each sample."""
    return e is not None and e.task.has_noisy_counts and e.local.protects_persons


def count_caveat(e: Experiment, start: Started) -> str:
    """What rules out the usual intervals, as a noun phrase, or ""."""
    if e.task.has_noisy_counts:
        return "privacy noise"
    return f"repeated IDs (design effect {design_effect(start):.3g})" if design_effect(start) > 1 else ""


def widened(gap: Gap, start: Started, last: Evaluated, criterion: str = "parity") -> Gap:
    """The gap with an interval that allows for both."""
    noise = 100 * (last.metrics.get(f"{criterion}_gap{NOISE_MARGIN}") or 0)
    effect = design_effect(start)
    if not noise and effect == 1:
        return gap
    rates: list[Any] = [(rate.group, rate.n / effect, rate.positives / effect) for rate in (gap.first, gap.second)]
    of_persons = simultaneous_gap(Rate(*rates[0]), Rate(*rates[1]), gap.comparisons)
    below, above = (math.hypot(end - gap.points, noise) for end in (of_persons.low, of_persons.high))
    return replace(gap, low=max(gap.points - below, -100.0), high=min(gap.points + above, 100.0))
