"""An evaluation of simulated sites with noisy counts. It takes the steps of real ones."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, cast

import torch

from ...core.types import RunState, Tables
from ...parts.task.arrays import Arrays, rows_of
from ..plan import Plan
from .count_noise import noisy_evaluation
from .count_plan import CountPlan
from .noise_margins import with_margins
from .totals import evaluation


def measure(plan: Plan, state: RunState) -> Tables:
    """As `engine.metrics.evaluation.measure`."""
    world, rows = plan.world, rows_of(cast(Arrays, plan.experiment.task))
    counting, offsets = CountPlan.of(plan.experiment), plan.logit_offsets(state)
    owner = torch.from_numpy(rows["client"][rows["test"]])
    replies = {}
    for site in range(world.clients):
        own = (owner == site).nonzero()[:, 0]
        test: dict[str, Any] = {name: vars(world.data)[name][own] for name in ("test_x", "test_y", "test_group")}
        alone = replace(plan, panel=torch.tensor([site]), world=replace(world, data=replace(world.data, **test)))
        test_ids = torch.from_numpy(rows["ids"][rows["test"]])[own] if "ids" in rows else None
        exact = evaluation(alone, state, None if offsets is None else offsets[site : site + 1].cpu(), test_ids)
        key = world.private_keys("noise on counts", state.round, site)
        replies[site] = noisy_evaluation(exact, counting.multiplier(site, state.round), key)
    return with_margins(plan, state, replies, {})
