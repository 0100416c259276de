"""Canary samples for DP-SGD. Each has one large feature of its own, so its clipped gradient moves only its weights."""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from ...core.spec.auto import with_auto
from ...core.spec.secrecy import with_seeded_noise
from ...engine.driver import Driver
from ...engine.execution.executors import Executor
from ...engine.plan import Plan, begin
from ...experiments.experiment import Evaluation, Experiment
from ...parts.local.base import Local
from ...parts.partition.iid import IID
from ...parts.task.array_reader import from_arrays

FEATURES, VALUES = 4000, 2**24  # of the table, at most
PRESENT = 500  # canaries in it, at most
UNITS = 10, 3000  # its fewest and most samples or persons
VISITS = 3  # samples of a person
LOUD = 100.0  # a canary's feature, in clipping norms


def canary_experiment(plan: Plan) -> Experiment:
    """The same local training on one client of canaries, as large as the smallest client, whose epsilon is largest.

    If the noise is shared, the canaries are divided among just as many clients as it counts on.
    """
    e, counts = plan.experiment, plan.world.protected_counts
    visits = VISITS if e.local.protects_persons else 1
    clients = plan.world.noise_shares
    units = int(counts[counts > 0].min().clamp(*UNITS)) if clients == 1 else max(PRESENT, 2 * clients)
    features = min(FEATURES, VALUES // (units * visits))
    canaries = np.arange(min(units, features // 4, PRESENT))
    size = LOUD * (dict(e.local.optimiser_in_force).get("clip") or 1.0)
    x, y = np.zeros((units, features), dtype=np.float32), np.arange(units) % 2
    x[canaries, canaries] = size * (2 * y[canaries] - 1)
    with warnings.catch_warnings(action="ignore"):  # about its scale and its repeated samples
        ids = np.arange(units).repeat(visits)
        task = from_arrays(x[ids], y[ids], test=(x[:2], y[:2]), validation=0, split_by_id=ids)
    model = nn.utils.skip_init(nn.Linear, features, 2, bias=False)
    nn.init.zeros_(model.weight)
    # At this rate the predictions stay even, so that every gradient of a canary is clipped.
    local = _with_rate(e.local if e._has_secret_noise else with_seeded_noise(e.local), 1e-6 / max(size, 1.0) ** 2)
    if clients == 1 and dict(local).get("shared_by"):  # a baseline's one client adds all the noise
        local = local.model_copy(update={"shared_by": 1})
    fields: dict[str, Any] = {"task": task, "net": nn.Sequential(model), "local": local}
    evaluation = Evaluation(record_updates=False)
    return Experiment(partition=IID(clients=clients), rounds=e.rounds, seed=e.seed, evaluate=evaluation, **fields)


def without_any_noise(canaries: Experiment) -> Experiment:
    """A `canary_experiment` that only clips. Its scores are exactly what a canary contributes."""
    return canaries.changed(local=canaries.local.model_copy(update={"epsilon": None, "noise_multiplier": 0.0}))


def sample_scores(plan: Plan, executor: Executor) -> tuple[Tensor, Tensor]:
    """The scores of present and of absent canaries, from the final model of a `canary_experiment`."""
    driver = Driver(plan, begin(plan), executor)
    for _ in range(plan.experiment.rounds):
        list(driver.advance())
    (weights,) = plan.world.layout.views(driver.state.model).values()
    scores = (weights[1] - weights[0]).double()[:, None]
    is_present = torch.any(plan.world.shards.x != 0, dim=0)
    return scores[is_present], scores[~is_present]


def _with_rate(local: Local, lr: float) -> Local:
    """Its epochs and batch size stay those of the user's data."""
    changes: dict[str, object] = {name: _with_rate(held, lr) for name, held in local if isinstance(held, Local)}
    if "lr" in dict(local):
        changes["lr"] = lr
    return with_auto(local.model_copy(update=changes), ())
