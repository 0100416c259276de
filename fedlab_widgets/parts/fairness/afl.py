from typing import ClassVar

import torch
from pydantic import Field
from torch import Tensor

from ...core.notes import Note
from ...core.spec.part import part
from ...core.types import ClientTable, PartState
from ...core.world import World
from ..no_effect import single_client
from ..shared_scenarios import client_fairness
from .client_loss import ClientLoss
from .simplex import onto_simplex


@part
class AFL(ClientLoss):
    """Agnostic federated learning (AFL): keep raising the weights of the clients with the highest loss.

    The aggregation weights lambda [C] are updated by projecting lambda + rate F onto the simplex, where F_k is client
    k's mean loss (nats per sample) under the model it received. They start at the aggregator's own weights. Absent
    clients keep their weights, and participants redistribute their combined weight; if that is zero, the aggregator's
    weights are used. rate = 0 is plain averaging. Each client uploads 4 more bytes in float32.

    Under DP-SGD, clipped gradients do not shrink as a client is served better, and lambda would oscillate. It therefore
    moves halfway back to the aggregator's weights before each update.

    Raises BadInput for a rate outside 0 to 10, with an aggregator that ignores weights, and with secure aggregation.
    Source: Mohri et al. (2019). Differs: the paper returns the average model over all rounds and applies lambda one
    round later.
    """

    label = "AFL"
    when = "to optimise for the worst client when the same clients participate repeatedly"
    scenario = client_fairness(
        "The mean neglects clients that hold only high earners. AFL raises the worst client's accuracy: choose "
        "“Clients” in the Disparity tile's menu to compare.")

    rate: float = Field(0.1, ge=0, le=10, description="learning rate of the client weights")

    def init(self, world: World) -> PartState:
        factor = ClientTable(world.clients, torch.ones(1, dtype=torch.float64))   # lambda over the share
        damped = {"server decay": torch.tensor(0.5, dtype=torch.float64)} if world.privacy_unit == "sample" else {}
        return PartState({"factor": factor}, damped)

    def due(self, losses: Tensor, shares: Tensor, mine: PartState) -> tuple[Tensor, PartState]:
        before = shares * mine.own["factor"][:, 0]
        if "server decay" in mine.shared:
            before = before.lerp(shares, float(mine.shared["server decay"]))
        due = onto_simplex((before + self.rate * losses).masked_fill(shares == 0, -1e300), float(before.sum()))
        factor = torch.where(shares > 0, due / shares, mine.own["factor"][:, 0])
        return due, PartState({"factor": factor[:, None]})

    remarks: ClassVar = single_client

    def private_variant(self, unit: str) -> str:
        return Note("under DP-SGD, AFL's weights decay towards their initial values")

    def phrase(self) -> str:
        return ("the client weights were updated by projected gradient ascent on the client losses, with learning rate "
                f"{self.rate:g} (following AFL, Mohri et al., 2019)")

    def private_phrase(self) -> str:
        return f"{self.phrase()}, and moved halfway back to their initial values before each update"
