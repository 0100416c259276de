"""Few-shot transfer to clients that take no part in training."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from itertools import chain, islice, repeat
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor

from ...core import plain_path
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, Memory, State, never
from ...core.world import World
from ..local.client_batches import ClientBatches
from .base import Personalise

if TYPE_CHECKING:
    from ...engine.plan import Plan

BATCH = 32


@part
class FewShot(Personalise):
    """Adapt the trained model to clients that never participate, from a few of their samples.

    These are the clients outside `schedule.clients`. At every evaluation, each takes the weights [P] that a new client
    would start from, and tunes `layers` on `shots` of its training samples with Adam, in batches of up to 32. Other
    clients are unchanged. Records the mean primary metric on their validation samples after tuning (`unseen_client`)
    and before (`unseen_zero_shot`).

    Raises BadInput if a pattern matches no trainable tensor. Source: the few-shot transfer of Caccia et al., Multi-Head
    Adapter Routing, NeurIPS 2023 (arXiv 2211.03831), from a summary of its abstract and code.
    """

    label = "Few-shot transfer"
    when = "to measure how well the model transfers to clients that took no part in training"

    shots: int = Field(16, ge=1, le=1_000_000, title="samples per client",
                       description="maximum number of training samples that an unseen client tunes on")
    steps: int = Field(30, ge=1, le=100_000, title="tuning steps", description="Adam steps of an unseen client")
    lr: float = Field(0.01, gt=0, le=100, title="tuning learning rate", description="learning rate of these steps")
    layers: tuple[str, ...] = Field(("*",), min_length=1, title="tuned layers",
                                    description="names of the tensors that are tuned, with * as a wildcard")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        names = plan.world.layout.names
        for pattern in self.layers:
            if not any(fnmatchcase(name, pattern) for name in names):
                yield Problem(f"personalise.layers = {pattern!r} matches no trainable tensor",
                              f"choose from {', '.join(names[:8])}", "personalise.layers")

    def remarks(self, plan: Plan) -> Iterator[str]:
        if not _unseen(plan.world, plan.panel).any():
            yield "personalise = few_shot has no unseen client to evaluate; leave some out of schedule.clients"

    def models(self, world: World, local: Any, rows: Tensor, cohort: Cohort, mine: Memory, keys: Tensor) -> Tensor:
        few = replace(world.as_plain("unseen clients tune some layers"), fairness=(),
                      shards=replace(world.shards, train=world.shards.train.clamp(max=self.shots)))
        rows = rows.expand(len(cohort), -1).clone()
        for i in _unseen(world, cohort.ids).nonzero()[:, 0].tolist():
            model = few.module(rows[i], train=True)
            optimiser = torch.optim.Adam([weight for name, weight in model.named_parameters() if weight.requires_grad
                                          and any(fnmatchcase(name, each) for each in self.layers)], self.lr)
            batches = ClientBatches(few, int(cohort.ids[i]), keys[i], BATCH, None, never)
            for _, x, y in islice(chain.from_iterable(repeat(batches, self.steps)), self.steps):
                model.zero_grad()
                plain_path.backward(few, model, x, y, None, None)
                optimiser.step()
            rows[i] = few.flattened(model)
        return rows

    def figures(self, plan: Plan, state: State) -> dict[str, float]:
        shards, ids = plan.world.shards, plan.panel
        ids = ids[_unseen(plan.world, ids) & (shards.rows[ids] > shards.train[ids])]
        if not len(ids):
            return {"unseen_client": math.nan, "unseen_zero_shot": math.nan}
        return {"unseen_client": _validated(plan, ids, plan.models(state, ids)),
                "unseen_zero_shot": _validated(plan, ids, plan.start_models(state, ids))}

    def example(self) -> dict[str, Any]:
        return {"schedule": {"part": "lockstep", "clients": (0, 1, 2)}}

    def phrase(self) -> str:
        return (f"each client that took no part in training was evaluated after {self.steps:,} Adam steps at a "
                f"learning rate of {self.lr:g} on at most {self.shots:,} of its samples, which tuned the tensors "
                f"{', '.join(self.layers)}")


def _unseen(world: World, ids: Tensor) -> Tensor:
    return torch.tensor([i not in world.eligible for i in ids.tolist()], dtype=torch.bool)


def _validated(plan: Plan, ids: Tensor, models: Tensor) -> float:
    """The primary metric of each of the models [C, P] on its client's validation samples, averaged over clients."""
    world, shards, scores = plan.world, plan.world.shards, []
    for client, weights in zip(ids, models.expand(len(ids), -1), strict=True):
        rows = shards.held_out(client[None])[0]
        data = replace(world.data, test_x=shards.x[rows], test_y=shards.y[rows], test_group=shards.group[rows])
        scores.append(replace(plan, world=replace(world, data=data)).test_metric(world.module(weights)))
    return sum(scores) / len(scores)
