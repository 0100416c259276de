from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.messages import MODEL, Message, for_sampled
from ...core.spec.part import part
from ...core.types import ClientTable, Cohort, PartState, RunState
from ...core.world import World
from .base import GlobalStart

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment


def frozen_bytes(world: World) -> int:
    """Bytes of the net's frozen weights, tied ones once, without those that a module names by a method `unsent()`."""
    unsent = {p for module in world.net.modules() for p in getattr(module, "unsent", tuple)()}
    return sum(p.numel() * p.element_size() for p in set(world.net.parameters()) - unsent if not p.requires_grad)


@part
class FrozenOnce(GlobalStart):
    """Send the trainable parameters in every round, and the frozen ones only when a client first participates.

    All clients start from the global model [P]. A client downloads the frozen weights whenever it is sampled until it
    has completed a round, so one that drops out of its first round downloads them again. State: one value per client.

    Raises no errors of its own.

    Source: Xiao et al. (2023b), where the model owner sends an emulator once. The communication accounting is ours.
    """

    label = "Frozen weights once"
    when = "when part of the model is frozen and clients do not have it yet"
    certain = False

    def aimed_metric(self) -> str:
        return "download_mb"

    def init(self, world: World, shared: dict[str, Tensor]) -> PartState:
        return PartState({"seen": ClientTable(world.clients, torch.zeros(1, dtype=torch.float64))})

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(MODEL, "down", "the global model, and once its frozen weights",
                      expected=lambda run: run.invited * self._mean_download(run.plan, run.update_bytes))

    def _mean_download(self, plan: Plan, sent: float) -> float:
        world = plan.world
        # A client pays whenever it is asked until it has reported once.
        missed = max(0.0, 1 - plan.participants / len(world.eligible))
        return self.price(world) + frozen_bytes(world) * sum(missed ** r for r in range(world.rounds)) / world.rounds

    def downloads(self, plan: Plan, state: RunState, cohort: Cohort) -> int:
        new = (state.memory["distribute"].own["seen"].gather(cohort.sampled) == 0).flatten()
        return for_sampled(replace(cohort, ids=cohort.sampled), self.price(plan.world), new * frozen_bytes(plan.world))

    def end_round(self, world: World, state: RunState, ids: Tensor, model: Tensor, rows: Tensor | None,
                  shared: dict[str, Tensor], sent: Tensor) -> tuple[None, PartState]:
        return None, PartState({"seen": torch.ones(len(ids), 1, dtype=torch.float64)})

    def phrase(self) -> str:
        return "clients started from the global model, whose frozen weights each received once,"
