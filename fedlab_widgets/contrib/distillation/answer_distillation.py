from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.messages import SHARED_STATE, UPDATE, Message
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Cohort, PartState, RunState, Stop, Tamper, TrainResult, UpdateLayout, View
from ...core.world import World
from ...parts.local.sgd import SGD
from .base import Distillation, beyond_epsilon
from .soft_labels import divergence, fitted

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

ROWS = 256   # common rows that go through a net at once


@part
class AnswerDistillation(Distillation):
    """Send logits on a public dataset instead of weights, and distil from their aggregate (FedMD).

    Each client first distils the consensus logits on the n public samples, with the loss T² KL at temperature T, and
    then trains on its own samples. It sends its logits [n, K] on the public samples. Their aggregate is the next
    consensus, so n × K values are uploaded and downloaded, whatever the model. The first round has no consensus. The
    public samples are drawn from the training set by the seed; clients are assumed to have them already, so they cost
    no communication. Their labels are used only for the metric `consensus_accuracy`.

    Raises BadInput with parts that need weights.

    Source: Li and Wang (2019), following their released code. Differs: there models are pretrained (see `WarmStart`),
    public samples are redrawn every round, and Adam minimises the absolute error of the logits.
    """

    label = "Logit distillation (FedMD)"
    needs_classes = True
    when = "when clients have different architectures and share a public dataset"
    phase_epochs = ("common_epochs",)

    rows: int = Field(
        300, ge=1, le=1_000_000,
        description="number of unlabelled public samples, copied from the training set (at most half of it)")
    common_epochs: int = Field(
        1, ge=0, le=1000,
        description="distillation epochs on the public samples per round; with 0, clients train alone")

    @property
    def common_rows(self) -> int:
        return self.rows

    def gives(self, world: World) -> UpdateLayout:
        shape = len(_common(world).y), len(world.data.labels)
        return UpdateLayout((Block("update", math.prod(shape), shapes=(shape,)),))

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(UPDATE, content="logits on the public samples")
        yield Message(SHARED_STATE, "down", "the aggregated logits")

    def init(self, world: World) -> PartState:
        return PartState(shared={"consensus": world.data.x.new_zeros(self.gives(world).blocks[0].shapes[0])})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        common = self.common_epochs * math.ceil(self.rows / (self.batch or self.rows))
        return self.sgd.steps_of(sizes, largest) + common

    def train_kind(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor,
                   tamper: Tamper | None, stop: Stop) -> TrainResult:
        x, consensus = _common(world).x.to(world.device), mine.shared["consensus"]
        if self.common_epochs and bool(consensus.any()):
            start = fitted(SGD(lr=self.lr, epochs=self.common_epochs, batch=self.batch), world, start, x[None],
                           lambda outputs, row: divergence(outputs, consensus[row], self.temperature), cohort,
                           seeds.fold(keys, 1), stop)
        trained = self.sgd.train(world, start, cohort, PartState(), keys, tamper, stop)
        answers = [world.forward(trained.end, some.expand(len(start), *some.shape)) for some in x.split(ROWS)]
        return replace(trained, extras={"update": torch.cat(answers, dim=1).flatten(1)})

    def fold(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> PartState:
        return PartState(shared={"consensus": value["update"].view_as(memory.shared["consensus"])})

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        consensus = state.memory["local"].shared["consensus"]
        right = consensus.argmax(1) == _common(plan.world).y
        return {"consensus_accuracy": float(right.cpu().double().mean())} if consensus.any() else {}

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        right = tuple(self.figures(plan, state).values())
        about = (f"Accuracy of the aggregated logits on the {len(_common(plan.world).y):,} public samples. Their "
                 "labels play no part in distillation.")
        return {"consensus": View("lines", "Consensus accuracy", about, ("consensus",), right)
                } if right else {}

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if not len(_common(plan.world).y):
            yield Problem(f"local.rows = {self.rows:,}, but the task has no samples to spare",
                          "choose a task with more samples", "local.rows")

    def remarks(self, plan: Plan) -> Iterator[str]:
        yield from beyond_epsilon(plan)
        if (taken := len(_common(plan.world).y)) < self.rows:
            yield Problem(f"local.rows = {self.rows:,} is more than half of the training samples, so only {taken:,} "
                          "are public", f"set it to {taken:,} or less")

    def phrase(self) -> str:
        return (f"{self.common_epochs} epoch{'s' * (self.common_epochs != 1)} of distillation (temperature "
                f"{self.temperature:g}) from the clients' aggregated logits on {self.rows:,} unlabelled public samples "
                f"(at most half of all), then on their own samples {self.sgd.phrase()}; their updates were their "
                "logits on the public samples (after FedMD, Li and Wang, 2019)")


def _common(world: World) -> Data:
    assert world.common is not None   # `common_rows` asks for them
    return world.common
