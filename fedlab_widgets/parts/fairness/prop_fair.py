import math
from collections.abc import Iterator
from typing import Any

from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.world import World
from .base import Fairness

BEND = 0.8   # of the baseline: beyond it a larger loss makes no longer steps


@part
class PropFair(Fairness):
    """PropFair: clients with a higher loss take larger steps, and the server sees no losses.

    Each client minimises -M log(1 - F / M) instead of its mean batch loss F (nats per sample), where the baseline M is
    the loss at which its utility is zero. This scales its gradient by 1 / (1 - F / M), capped at 5 from F = 0.8 M on.
    The penalty [C] is the difference between the two objectives. A large M gives plain averaging. There is no extra
    communication, so it works with secure aggregation and central differential privacy.

    Raises BadInput for a baseline outside 0.1 to 1000 and, before the run, for one below the loss of a uniform
    prediction. Source: Zhang et al. (2023c) and its code. Differs: the objective is multiplied by M so that local.lr
    keeps its meaning, and their cap is 25.
    """

    label = "PropFair"
    fair_between = "clients"
    when = "when mean accuracy must not suffer, or the server must not see losses"

    baseline: float = Field(5.0, ge=0.1, le=1000, description=(
        "loss in nats at which a client's utility is zero; the closer it is to the actual losses, the more weight the "
        "largest get"))

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        labels, task = len(plan.world.data.labels), plan.world.task.name
        if self.baseline <= math.log(max(labels, 1)):
            yield Problem(f"fairness = PropFair has baseline = {self.baseline:g}, but a uniform prediction over the "
                          f"{labels:,} classes of task = {task} already has a loss of {math.log(labels):.2g} nats",
                          "set it above that", "task")

    def penalty(self, world: World, outputs: Tensor, y: Tensor, group: Tensor, share: Tensor, told: Tensor) -> Tensor:
        loss = (world.losses(outputs, y) * share).sum(1)
        part = loss / self.baseline
        bent = part.clamp(max=BEND)
        return self.baseline * ((part - bent) / (1 - BEND) - (1 - bent).log()) - loss

    def phrase(self) -> str:
        return (f"clients maximised the logarithm of their utility, {self.baseline:g} nats minus their loss (PropFair, "
                "Zhang et al., 2023c)")
