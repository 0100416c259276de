from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor

from ...core.messages import Message
from ...core.spec.part import part
from ...core.types import PartState, ServerReply
from ...core.world import World
from . import noisy_counts
from .base import Fairness, message_kinds
from .group_losses import group_losses, problems_with_groups
from .simplex import onto_simplex
from .statistic import Sample, Statistic, Sums, in_cell

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment


@part
class WorstGroup(Fairness):
    """Minimax group fairness (FedMinMax): raise the sample weights of the group with the highest loss.

    Before training, each client reports its sample count and summed loss per group, [C, 2 G], and the server computes
    each group's mean loss r_z over all clients. The group weights m_z start at the proportions P(z) and are updated by
    projecting m + step r onto the simplex. A sample of group z gets the weight m_z / P(z), which the server sends as
    [C, G]. This equalises losses, not selection rates. A group that is absent from a round keeps its sample weight.
    Under differential privacy, each sample's loss is capped, and the sums are noised.

    Raises BadInput for a step outside 0 to 10 and, before the run, without two groups. Source: Papadaki et al. (2022).
    """

    label = "FedMinMax"
    when = "when one group has a higher error rate than the others"

    step: float = Field(0.1, ge=0, le=10, description="learning rate of the group weights, per nat of loss")

    def aimed_metric(self) -> str:
        return "worst_group"

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        return problems_with_groups(self, plan)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(message_kinds(self)[0], content="sample counts and losses by group")

    def asks(self, world: World) -> int:
        return 2 * len(world.data.groups)

    def tells(self, world: World) -> int:
        return len(world.data.groups)

    def init(self, world: World) -> PartState:
        return PartState(shared={"server weights": torch.ones(len(world.data.groups), dtype=torch.float64)})

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(_term, bound=math.sqrt(2), estimate=_counts_and_losses)

    def answer(self, world: World, start: Tensor, ids: Tensor) -> Tensor:
        return group_losses(world, start, ids).flatten(1)

    def reply(self, world: World, answers: Tensor, shares: Tensor, mine: PartState) -> ServerReply:
        rows, losses = answers.cpu().double().view(len(answers), -1, 2).sum(0).unbind(-1)
        weights, here = mine.shared["server weights"].clone(), rows > 0
        if weights[here].sum() > 0:
            due = rows[here] / rows.sum()
            share = weights[here] * due
            weights[here] = onto_simplex(share / share.sum() + self.step * losses[here] / rows[here]) / due
        return ServerReply(weights.to(answers).expand(len(answers), -1),
                           memory=PartState(shared={"server weights": weights}))

    def rows(self, world: World, y: Tensor, group: Tensor, told: Tensor) -> Tensor:
        return told.expand(*group.shape[:-1], -1).gather(-1, group)

    def phrase(self) -> str:
        return (f"samples of groups with a higher loss received more weight, with step size {self.step:g} (FedMinMax, "
                "Papadaki et al., 2022)")


def _term(world: World, sample: Sample) -> Tensor:
    loss = noisy_counts.loss_term(world, sample)
    return in_cell(sample.group, len(world.data.groups), torch.cat([torch.ones_like(loss), loss]))


def _counts_and_losses(world: World, sums: Sums) -> Tensor:
    counts, losses = sums.values.view(-1, 2).unbind(1)
    counts = counts * (counts > noisy_counts.CLEAR * sums.deviation)
    means = noisy_counts.mean_loss(world, Sums(losses[:, None], sums.deviation, counts))[:, 0]
    return torch.stack([counts, counts * means], 1).view_as(sums.values)
