from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field

from ...core.messages import Message
from ...core.notes import Note
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import ClientTable, PartState, ServerReply
from ...core.world import World
from ...disparity.pid_gradient import steer
from ..shared_scenarios import group_fairness
from . import noisy_counts
from .base import Fairness, message_kinds
from .forward_pass import by_group, looks
from .linear_penalty import linear_penalty
from .statistic import Statistic

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@part
class Steer(Fairness):
    """PID steering: penalise unique, redundant and masked disparity, each with its own weight.

    Before training, each client reports its soft count table `T[z, k]`, the sum of softmax output k over its samples of
    group z, [C, 2 K]. The group's mean prediction is `m_z = T[z] / n_z`. The server computes the gradients g [2, K] of
    the three components in closed form and sends each client the targets m_z - g_z / hold, [C, 2 K]. The client adds

        hold / 2 sum_z share_z |mean prediction of group z in the batch - target_z|^2

    to its mean loss, where share_z is the fraction of the batch in group z. At the queried model and over all samples,
    the clients' combined gradient is exactly that of the loss (nats) plus the weighted sum of the components (bits). g
    is scaled by the client's fraction of the samples divided by its aggregation weight, so this holds for any weights.

    Following the gradients alone (hold towards 0) overshoots with many local steps, on Adult from a weight of 3
    upwards, whereas the quadratic term vanishes at its target. With small batches it also pulls the predictions within
    a group together, through the variance of their mean. Needs exactly two groups.

    Under DP-SGD the tables are noised, and no sample's loss may depend on its batch. Each sample then adds g_z times
    its own softmax output, where g is a moving average over about `hold` rounds.

    Raises BadInput for fields out of range and, before the run, for more groups. Source: original. The decomposition is
    that of Hamman and Dutta (2024), which does not train with it.
    """

    label = "PID steering"
    needs_classes = True
    when = "when the fairness panel shows which kind of disparity dominates"
    scenario = group_fairness(
        "Penalising the three parts of the disparity narrows the gap between women and men, and costs some accuracy.",
        changes={"local.lr": 0.1}, expect={"parity_gap": "lower", "accuracy": "lower"})

    unique: float = Field(1.0, ge=0, le=1000, description="weight of unique disparity relative to the loss")
    redundant: float = Field(1.0, ge=0, le=1000, description="weight of redundant disparity")
    masked: float = Field(1.0, ge=0, le=1000, description="weight of masked disparity")
    hold: float = Field(10.0, ge=0.001, le=10_000,
                        description="strength of the pull towards the targets: larger is more stable but slower")

    def problems_with_data(self, plan):
        count = len(plan.world.data.groups)
        if count != 2:
            yield Problem(f"fairness = Steer needs two groups, but task = {plan.world.task._title} has {count}",
                          "compare one group with all others, or use parity prices", "task")

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(message_kinds(self)[0], content="summed predictions by group")

    def asks(self, world):
        return 2 * len(world.data.labels)

    tells = asks

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(noisy_counts.probability_term, per_client=True, estimate=noisy_counts.positive_counts)

    def init(self, world: World) -> PartState:
        if world.privacy_unit != "sample":
            return PartState()
        return PartState({"prices": ClientTable(world.clients, torch.zeros(self.tells(world), dtype=torch.float64))})

    def answer(self, world, start, ids):
        table = torch.zeros(len(ids), 2, len(world.data.labels), dtype=world.dtype, device=world.device)
        for look in looks(world, start, ids):
            table[look.who] += by_group(look, look.outputs.softmax(-1), 2)
        return table.flatten(1)

    def reply(self, world, answers, shares, mine):
        tables = answers.cpu().double().view(len(answers), 2, -1)
        if not tables.sum() > 0:
            return ServerReply(torch.zeros_like(answers))
        g = torch.as_tensor(steer(tables.numpy(), self.unique, self.redundant, self.masked)).double()
        rows, shares = tables.sum((1, 2)), shares.cpu()
        due = torch.where(shares > 0, rows / rows.sum() / shares.clamp(min=1e-300), 0.0)
        if world.privacy_unit == "sample":
            prices = mine.own["prices"].lerp((g * due[:, None, None]).flatten(1), 1 / max(self.hold, 1))
            return ServerReply(prices.to(answers), memory=PartState({"prices": prices}))
        means = tables / tables.sum(2, keepdim=True).clamp(min=1e-12)
        return ServerReply((means - g * due[:, None, None] / self.hold).flatten(1).to(answers))

    def _replies_with_prices(self, world: World) -> bool:
        return world.privacy_unit == "sample"

    def private_variant(self, unit: str) -> str:
        return Note("under DP-SGD, PID steering prices each prediction instead of pulling a batch towards targets")

    def penalty(self, world, outputs, y, group, share, told):
        if world.privacy_unit == "sample":
            return linear_penalty(outputs, group, share, told)
        p, told, total = outputs.softmax(-1), told.view(len(told), 2, -1), outputs.new_zeros(len(outputs))
        if not (self.unique or self.redundant or self.masked):
            return total
        for z in (0, 1):
            mine = share * (group == z)
            n = mine.sum(1)
            off = (mine[..., None] * p).sum(1) / n.clamp(min=1e-12)[:, None] - told[:, z]
            total = total + n * off.square().sum(1)
        return self.hold / 2 * total

    def phrase(self):
        knobs = [f"{knob:g} times the {name} disparity" for name, knob in
                 (("unique", self.unique), ("redundant", self.redundant), ("masked", self.masked)) if knob]
        if not knobs:
            return ("clients exchanged prediction statistics with the server before each round, but all disparity "
                    "weights were zero")
        return (f"clients pulled each group's mean prediction, with weight {self.hold:g}, towards targets that the "
                f"server computed before each round from the gradients of {listed(knobs)}")

    def private_phrase(self) -> str:
        return (f"each sample's loss included the linearised unique, redundant and masked disparity, with the weights "
                f"{self.unique:g}, {self.redundant:g} and {self.masked:g}, averaged over about {self.hold:g} rounds")
