"""Few-shot transfer to clients that take no part in training."""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, PartState, RunState
from ...core.world import World
from .base import Personalise, adapt, is_unseen, mean_metric, unseen_clients, with_shots

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class FewShot(Personalise):
    """Adapt the trained model to clients that never participate, from a few of their samples.

    These are the clients outside `schedule.clients`. At every evaluation, each takes the weights [P] that a new client
    would start from, and tunes `layers` on `shots` of its training samples with Adam, in batches of up to 32. Other
    clients are unchanged. Records the mean primary metric on their validation samples after tuning (`unseen_client`)
    and before (`unseen_zero_shot`). If the setting has its own adaptation, the former is `unseen_personalised`.

    Raises BadInput if a pattern matches no trainable tensor. Source: the few-shot transfer of Caccia et al. (2023),
    from a summary of its abstract and code.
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
        if not is_unseen(plan.world, plan.panel).any():
            yield Problem("personalise = FewShot has no unseen client to evaluate",
                          "leave some out of schedule.clients")

    def models(self, world: World, local: Any, rows: Tensor, cohort: Cohort, mine: PartState, keys: Tensor) -> Tensor:
        few = with_shots(world, self.shots)
        rows = rows.expand(len(cohort), -1).clone()
        for i in is_unseen(world, cohort.ids).nonzero()[:, 0].tolist():
            model = few.module(rows[i], train=True)
            optimiser = torch.optim.Adam([weight for name, weight in model.named_parameters() if weight.requires_grad
                                          and any(fnmatchcase(name, each) for each in self.layers)], self.lr)
            adapt(few, model, optimiser, self.steps, int(cohort.ids[i]), keys[i])
            rows[i] = few.flattened(model)
        return rows

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        if plan.experiment.adaptation_steps is not None:
            return {}
        ids = unseen_clients(plan)
        models = {"unseen_client": plan.each_model(state, ids),
                  "unseen_zero_shot": (plan.start_models(state, client[None])[0] for client in ids)}
        return {name: mean_metric(plan, ids, map(plan.world.module, rows)) for name, rows in models.items()}

    def example(self) -> dict[str, Any]:
        return {"schedule": {"part": "synchronous", "clients": (0, 1, 2)}}

    def phrase(self) -> str:
        return (f"each client that took no part in training was evaluated after {self.steps:,} Adam steps at a "
                f"learning rate of {self.lr:g} on at most {self.shots:,} of its samples, which tuned the tensors "
                f"{', '.join(self.layers)}")
