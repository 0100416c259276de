"""How far the noise on counts may have moved each metric. It is found by adding such noise again."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import numpy as np

from ..core.data.metrics import NOISE_MARGIN
from ..core.random import seeds
from ..core.types import State, Tables
from ..engine.plan import Plan
from ..parts.evaluate.accuracy import Accuracy
from ..parts.evaluate.gaps import Gaps
from . import pooled
from .count_noise import noisy_evaluation
from .count_plan import CountPlan
from .messages import Tensors

DRAWS = 40
DEVIATIONS = 2.02  # Student's t for 95% with that many draws


def with_margins(plan: Plan, state: State, replies: Mapping[int, Tensors], figures: dict[str, float]) -> Tables:
    """`pooled.tables`, and for noisy counts the half-width of each metric's 95% interval. It costs no privacy."""
    tables = pooled.tables(plan, state, replies, figures)
    counting = CountPlan.of(plan.experiment, plan.world.revision)
    if not counting.is_thrifty:
        return tables
    multipliers = {site: counting.multiplier(site, state.round) for site in replies}
    draws = []
    for draw in range(DRAWS):
        key = plan.world.keys("noise margins", state.round, draw)
        again = {site: noisy_evaluation(replies[site], multipliers[site], seeds.fold(key, site)) for site in replies}
        draws.append(_metrics(pooled.tables(plan, state, again, {})))
    margins = {}
    for name, value in _metrics(tables).items():
        # Every metric of counts is a fraction, so one that a draw leaves undefined may be off by a half.
        errors = np.array([each.get(name, value + 0.5) - value for each in draws])
        margins[name + NOISE_MARGIN] = min(DEVIATIONS * float(np.sqrt(np.mean(errors**2))), 1.0)
    return replace(tables, own=tables.own | margins)


def _metrics(tables: Tables) -> dict[str, float]:
    tables = replace(tables, own={})
    found = Accuracy().read(tables) | Gaps().read(tables)
    return {name: value for name, value in found.items() if value is not None and np.isfinite(value)}
