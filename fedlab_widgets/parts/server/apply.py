from pydantic import Field

from ...core import large_tensors
from ...core.spec.part import part
from .base import Server


@part
class ServerSGD(Server):
    """Add the aggregated update to the global model, as in FedAvg.

    The model [P] becomes `model + lr * update`. lr = 1 is plain averaging.

    Raises BadInput if `lr` is out of range.

    Source: McMahan et al. (2017), written as an update (Reddi et al., 2021).
    """

    label = "SGD"
    when = "as the default"

    lr: float = Field(1.0, gt=0, le=100, description="server learning rate")

    @property
    def _gain(self) -> float:
        return self.lr

    def step(self, world, state, value, memory):
        update = value["update"] if world.sent.width == world.layout.total else world.sent.put(value["update"])
        return large_tensors.add(state.model, update if self.lr == 1 else self.lr * update), memory

    def phrase(self):
        return "added the result" + (f", scaled by {self.lr:g}," if self.lr != 1 else "") + " to the global model"
