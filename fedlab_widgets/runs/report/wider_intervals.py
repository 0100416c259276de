"""Intervals for counts that have privacy noise."""

from __future__ import annotations

import math
from dataclasses import replace

from ...core.data.metrics import NOISE_MARGIN
from ...core.events import Evaluated
from ...disparity.group_gaps import Gap
from ...experiments.experiment import Experiment


def counts_persons(e: Experiment | None) -> bool:
    """Whether evaluations count each person once, instead of each sample."""
    return e is not None and e.task.has_noisy_counts and e.local.protects_persons


def widened(gap: Gap, last: Evaluated, criterion: str = "parity") -> Gap:
    """The gap with an interval that allows for the noise."""
    noise = 100 * (last.metrics.get(f"{criterion}_gap{NOISE_MARGIN}") or 0)
    if not noise:
        return gap
    below, above = (math.hypot(end - gap.points, noise) for end in (gap.low, gap.high))
    return replace(gap, low=max(gap.points - below, -100.0), high=min(gap.points + above, 100.0))
