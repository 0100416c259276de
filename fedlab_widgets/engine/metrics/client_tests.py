"""Each client's result on its own test samples.

It takes another pass over the test set, so a run computes it only for the models that it may end with.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor

from ...core.types import RunState
from ...core.user_code.user_objects import implements
from ...core.world import World
from ..plan import Plan
from .evaluation import predict_alike
from .scoring import MapBlocks, Samples, Series, recorded_metrics, score


def client_of_test_samples(plan: Plan) -> Tensor | None:
    """The ID [T] of each test sample's client, or -1, on the host; None if the run's clients have no test samples."""
    owner = plan.world.data.test_client
    scored_as_one = plan.experiment.partition.pools and plan.world.pooled_panel is None
    return None if owner is None or scored_as_one else owner.cpu()


@torch.no_grad()
def client_tests(plan: Plan, state: RunState, map_blocks: MapBlocks | None = None) -> dict[str, list[Any]] | None:
    """The columns that `Run.clients` gains: each evaluation client's number of test samples, and its primary metric."""
    if (owner := client_of_test_samples(plan)) is None:
        return None
    world, ids = plan.world, plan.evaluation_clients
    if implements(world.task, "evaluate_models"):
        values = world.task.evaluate_client_tests(plan, state)
    else:
        values = _scores(plan, state, owner, None if plan.experiment.local.has_personal_modules else map_blocks)
    if values is None:
        return None
    counts = _samples(world, owner, ids).owner.bincount(minlength=len(ids))
    return result_columns(world, counts.tolist(), values)


def result_columns(world: World, counts: list[int], values: list[float]) -> dict[str, list[Any]]:
    metric, _ = world.task.primary(world.data)
    return {"test_samples": counts, f"test_{metric}": values}


def _scores(plan: Plan, state: RunState, owner: Tensor, map_blocks: MapBlocks | None) -> list[float]:
    """The primary metric of each evaluation client, with its own model and thresholds if it has any."""
    metric = recorded_metrics(plan.world)[0]
    offsets = plan.logit_offsets(state)
    alike = predict_alike(plan, offsets)
    series = Series(plan.experiment.own_models and not alike)
    values: list[float] = []
    for some in [slice(None)] if alike else plan.chunks(len(plan.panel)):
        world, models = plan.predictors(state, plan.panel[some])
        samples = _samples(plan.world, owner, plan.evaluation_clients[some])
        added = None if offsets is None else offsets[some]
        scored = score(world, models, samples, [metric], state.round, False, added, map_blocks, series)
        values += scored.values[metric.name].tolist()
    return values


def _samples(world: World, owner: Tensor, ids: Tensor) -> Samples:
    """The test samples of the clients ids [K]."""
    rows = torch.isin(owner, ids).nonzero()[:, 0]
    ascending, positions = ids.sort()
    place, order = positions[torch.searchsorted(ascending, owner[rows])].sort(stable=True)
    return Samples(world.data.test_x, world.data.test_y, world.data.test_group, rows[order], place, len(ids))
