import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.types import PartState
from .base import Server


@part
class ServerMomentum(Server):
    """Apply the aggregated update with server momentum (FedAvgM).

    For the aggregated update d [D], `u = beta u + d` and `model += lr u`, or with `nesterov`, `model += lr (d + beta
    u)`. beta = 0 is plain averaging. A constant update is amplified by 1 / (1 - beta), so a large beta may need a
    smaller lr.

    Raises BadInput if a field is out of range.

    Source: Hsu et al. (2019); Nesterov's form as in torch.optim.SGD.
    """

    label = "Momentum (FedAvgM)"
    when = "when updates oscillate between rounds"

    lr: float = Field(1.0, gt=0, le=100, description="server learning rate")
    beta: float = Field(0.9, ge=0, lt=1, description="momentum factor")
    nesterov: bool = Field(False, description="use Nesterov momentum")

    @property
    def _gain(self) -> float:
        return self.lr / (1 - self.beta)

    def init(self, world):
        return PartState(shared={"u": torch.zeros(world.sent.width, dtype=world.dtype, device=world.device)})

    def step(self, world, state, value, memory):
        d = value["update"]
        u = self.beta * memory.shared["u"] + d
        way = d + self.beta * u if self.nesterov else u
        return state.model + self.lr * world.sent.put(way), PartState(shared={"u": u})

    def phrase(self):
        return (f"applied the result with {'Nesterov ' * self.nesterov}momentum {self.beta:g} (FedAvgM, "
                f"Hsu et al., 2019; learning rate {self.lr:g})")
