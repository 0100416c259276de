"""How far the noise on counts may have moved each metric. It is found by adding such noise again."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace

import torch

from ...core.data.metrics import NOISE_MARGIN
from ...core.random import seeds
from ...core.types import RunState, Tables
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.gaps import Gaps
from ..plan import Plan
from . import pooled
from .count_noise import consistent_counts, noisy_evaluation
from .count_plan import CountPlan
from .named_tensors import Tensors

DRAWS = 30  # the largest of their errors exceeds a further one in 30 of 31 cases
EXTREMES = ("worst_client", "best_client")


def with_margins(plan: Plan, state: RunState, replies: Mapping[int, Tensors], figures: dict[str, float]) -> Tables:
    """`pooled.tables`, and for noisy counts the half-width of each metric's 95% interval. It costs no privacy."""
    if not plan.experiment.task.has_noisy_counts:
        return pooled.tables(plan, state, replies, figures)
    counting = CountPlan.of(plan.experiment)
    replies = _as_counts(replies, counting)
    tables = pooled.tables(plan, state, replies, figures)
    multipliers = {site: counting.multiplier(site, state.round) for site in replies}
    draws = []
    for draw in range(DRAWS):
        key = plan.world.keys("noise margins", state.round, draw)
        again = {site: noisy_evaluation(replies[site], multipliers[site], seeds.fold(key, site)) for site in replies}
        draws.append(_metrics(pooled.tables(plan, state, _as_counts(again, counting), {})))
    # Among many noisy sites one is always at 0 or 1, so the extremes get the noise of the smallest site's accuracy.
    by_site = [multipliers[site] / size for site in replies if (size := int(counting.validation[site]))]
    least = dict.fromkeys(EXTREMES, max(by_site, default=0.0) * math.sqrt(tables.counts[0].numel()))
    margins = {}
    for name, value in _metrics(tables).items():
        # Every metric of counts is a fraction, so one that a draw leaves undefined may be off by 1.
        errors = [abs(each[name] - value) if name in each else 1.0 for each in draws]
        margins[name + NOISE_MARGIN] = min(max(*errors, least.get(name, 0.0)), 1.0)
    return replace(tables, own=tables.own | margins, noisy=True)


def _as_counts(replies: Mapping[int, Tensors], counting: CountPlan) -> dict[int, Tensors]:
    """The replies with counts that are possible."""
    found = {site: dict(reply) for site, reply in replies.items()}
    for name, totals in (("counts", counting.validation), ("test_counts", counting.test)):
        noisy = torch.stack([reply[name] for reply in replies.values()])
        for site, counts in zip(replies, consistent_counts(noisy, totals[[*replies]]), strict=True):
            found[site][name] = counts
    return found


def _metrics(tables: Tables) -> dict[str, float]:
    tables = replace(tables, own={})
    found = Accuracy().read(tables) | Gaps().read(tables)
    return {name: value for name, value in found.items() if value is not None and math.isfinite(value)}
