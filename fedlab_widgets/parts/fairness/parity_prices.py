"""The parity penalty that also works under differential privacy."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor

from ...core.messages import Message
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState, ServerReply
from ...core.world import World
from ..shared_scenarios import group_fairness
from . import noisy_counts
from .base import Fairness, message_kinds
from .linear_penalty import PRICES, bounded, linear_penalty, moved_prices
from .releases import release_for
from .statistic import Statistic

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

BOUND = 10.0  # a small group needs a high price
MEAN_BOUND = 1.0  # a client with a higher mean price spends its steps on shifting everyone's selection rate


@part
class ParityPrices(Fairness):
    """In-processing: charge each sample a price for its prediction, which moves its group towards demographic parity.

    Before each round, clients report their counts by group and predicted class, [C, G K]. The server moves a price for
    each group and class by `step` times the gradient of the squared global gap, and scales all prices down so that
    none exceeds `bound`. A sample's loss gains its group's prices times its softmax output. The prices stop changing
    once the gap is closed. If that would need a price above the bound, a part of the gap remains.

    The server shifts the prices that it sends to each client, so that their mean over that client's samples is at most
    1. Under differential privacy or secure aggregation it sees only the total counts, and cannot do that. The default
    bound is then 1 instead of 10. No sample's loss depends on its batch, so the prices suit DP-SGD.

    Raises BadInput for fields out of range and, before the run, without groups. Source: original; dual ascent on a
    Lagrangian with bounded multipliers.
    """

    label = "Parity prices"
    needs_classes = True
    when = "for demographic parity across all clients, if the group is unknown at prediction time"
    scenario = group_fairness(
        "The prices narrow the gap between women and men in predicted high incomes, and cost some accuracy.",
        expect={"parity_gap": "lower", "accuracy": "lower"},
    )

    bound: float | None = Field(
        None, ge=0, le=100, description="largest price in nats; if empty, 10, or 1 with privacy or secure aggregation"
    )
    step: float = Field(0.5, gt=0, le=10, description="learning rate of the prices")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if len(plan.world.data.groups) < 2:
            yield Problem(
                f"fairness = {self._title} needs groups, but task = {plan.world.task._title} has none",
                "remove it, or set a sensitive attribute in the task",
                "task",
            )

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(noisy_counts.prediction_term, estimate=noisy_counts.counts)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(message_kinds(self)[0], content="counts by group and prediction")

    def asks(self, world: World) -> int:
        return len(world.data.groups) * len(world.data.labels)

    def tells(self, world: World) -> int:
        return self.asks(world)

    def init(self, world: World) -> PartState:
        return PartState(shared={PRICES: torch.zeros(self.tells(world), dtype=torch.float64)})

    def reply(self, world: World, answers: Tensor, shares: Tensor, mine: PartState) -> ServerReply:
        sees_only_total = bool(world.privacy_unit or release_for(self, world))
        prices = bounded(moved_prices(world, answers, mine, self.step), self._bound(sees_only_total))
        told = (
            prices[None] if sees_only_total else _with_bounded_means(prices.view(len(world.data.groups), -1), answers)
        )
        return ServerReply(told.to(answers).expand(len(answers), -1), memory=PartState(shared={PRICES: prices}))

    def _bound(self, sees_only_total: bool) -> float:
        default = MEAN_BOUND if sees_only_total else BOUND
        return default if self.bound is None else self.bound

    @property
    def _limits_means(self) -> bool:
        """Whether a client's mean price can reach its limit."""
        return self._bound(False) > MEAN_BOUND

    def _replies_with_prices(self, world: World) -> bool:
        return True

    def penalty(self, world: World, outputs: Tensor, y: Tensor, group: Tensor, share: Tensor, told: Tensor) -> Tensor:
        return linear_penalty(outputs, group, share, told)

    def phrase(self) -> str:
        bound = f"{BOUND:g} ({MEAN_BOUND:g} under secure aggregation)" if self.bound is None else f"{self.bound:g}"
        means = f"; where it saw a client's counts, it limited that client's mean price to {MEAN_BOUND:g}"
        return self._phrase(bound) + (means if self._limits_means else "")

    def private_phrase(self) -> str:
        return self._phrase(f"{self._bound(True):g}")

    def _phrase(self, bound: str) -> str:
        return (
            f"each sample's loss included a price of at most {bound} on its prediction, which the server "
            f"adapted for each group, with step size {self.step:.2g}, to close the demographic parity difference"
        )


def _with_bounded_means(prices: Tensor, counts: Tensor) -> Tensor:
    """Each client's prices [C, G K], from those of the groups [G, K] and its counts [C, G K]."""
    sizes = counts.cpu().double().view(len(counts), *prices.shape).sum(2)
    means = sizes @ prices / sizes.sum(1, keepdim=True).clamp(min=1)
    excess = means - bounded(means, MEAN_BOUND)
    return (prices - excess[:, None]).flatten(1)
