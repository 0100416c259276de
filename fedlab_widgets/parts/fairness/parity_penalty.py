from collections.abc import Iterator
from itertools import combinations
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.messages import Message
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Memory, Reply
from ...core.world import World
from ..no_effect import switched_off, unmixed_groups
from ..shared_scenarios import group_fairness
from . import noisy_counts
from .base import Fairness, message_kinds, sends_statistics
from .linear_penalty import linear_penalty, parity_prices
from .releases import privacy_unit, release_for
from .statistic import Statistic

MAX_PRICE = 10.0   # in nats; it keeps the noise of a long run from accumulating


@part
class ParityPenalty(Fairness):
    """In-processing: add the squared demographic parity difference of each batch to the client's loss.

    The penalty [C] is `weight` times the mean, over all pairs of groups in the batch, of half the squared distance
    between their mean softmax outputs [K]. With two groups and two classes this is weight (mean p | z=1 - mean p |
    z=0)^2. There is no extra communication, and a batch with a single group has no penalty.

    Under DP-SGD no sample's loss may depend on its batch, so the method of multipliers is used. In every round, clients
    send noised counts by group and prediction. The server moves a price for each by weight / (weight + 2) times the
    gradient of the squared global gap, and a sample pays its group's prices for its softmax output. Prices rise until
    the gap is closed, so `weight` sets how quickly, and the result is fairer than without privacy.

    Raises BadInput for a weight outside 0 to 1000. Source: standard. The squared gap and weight 2 are those used here
    to reproduce Hamman and Dutta (2024), whose code uses a different parity loss; the extension to more than two
    classes is original.
    """

    needs_classes = True
    when = "for demographic parity within each client"
    scenario = group_fairness(
        "The penalty narrows the gap between women and men in predicted high incomes, and costs some accuracy.",
        expect={"parity_gap": "lower", "accuracy": "lower"})

    weight: float = Field(2.0, ge=0, le=1000, description="weight of the squared gap relative to the loss in nats")

    def problems_with_data(self, plan):
        if len(plan.world.data.groups) < 2:
            yield Problem(f"fairness = parity_penalty needs groups, but task = {plan.world.task.name} has none",
                          "remove it, or set a sensitive attribute in the task", "task")

    def declare_statistic(self, unit: str) -> Statistic | None:
        if unit != "sample":
            return None
        return Statistic(noisy_counts.prediction_term, estimate=noisy_counts.counts)

    def messages(self, e: Any) -> Iterator[Message]:
        if sends_statistics(self, privacy_unit(e)):
            yield Message(message_kinds(self)[0], content="counts by group and prediction")

    def asks(self, world: World) -> int:
        return len(world.data.groups) * len(world.data.labels) if release_for(self, world) else 0

    tells = asks

    def init(self, world: World) -> Memory:
        if not release_for(self, world):
            return Memory()
        return Memory(shared={"server prices": torch.zeros(self.tells(world), dtype=torch.float64)})

    @property
    def _step(self) -> float:
        return self.weight / (self.weight + 2)   # above 1, many local steps overshoot

    def reply(self, world: World, answers: Tensor, shares: Tensor, mine: Memory) -> Reply:
        table = answers.cpu().double().sum(0).view(len(world.data.groups), -1)
        prices = (mine.shared["server prices"] + self._step * parity_prices(table)).clamp(-MAX_PRICE, MAX_PRICE)
        return Reply(prices.to(answers).expand(len(answers), -1), memory=Memory(shared={"server prices": prices}))

    def penalty(self, world, outputs, y, group, share, told):
        if release_for(self, world):
            return linear_penalty(outputs, group, share, told)
        p, means = outputs.softmax(-1), []
        for z in range(len(world.data.groups)):
            mine = share * (group == z)
            n = mine.sum(1, keepdim=True)
            means.append(((mine[..., None] * p).sum(1) / n.clamp(min=1e-12), n > 0))
        total, pairs = 0.0, 0.0
        for (a, there), (b, also) in combinations(means, 2):
            both = (there & also).to(p)
            total = total + ((a - b).square() * both).sum(1) / 2
            pairs = pairs + both[:, 0]
        return self.weight * total / pairs.clamp(min=1)

    def remarks(self, plan):
        yield from switched_off(self, "weight")
        yield from unmixed_groups(self, plan)

    def phrase(self):
        return (f"clients added {self.weight:g} times the squared gap between the mean predictions of their groups to "
                "the loss of each batch")

    def private_phrase(self) -> str:
        return ("each sample's loss included a price on its prediction, which the server adapted for each group by the "
                f"method of multipliers, with step size {self._step:.2g}, to close the demographic parity difference")
