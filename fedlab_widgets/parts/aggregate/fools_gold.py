from typing import ClassVar

import torch
from pydantic import Field
from torch import Tensor

from ...core.client_table import ClientTable
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState
from . import row_math
from .base import Aggregate

ROUNDING = 1e-9   # how far apart equal rows may seem


@part
class FoolsGold(Aggregate):
    """Lower the weight of clients whose update histories are similar, which exposes Sybil attacks (FoolsGold).

    Maps updates [C, D] to their trust-weighted mean [D]. With h_i the sum of client i's updates so far, `c_ij =
    cos(h_i, h_j)` and `v_i = max(0, max_j c_ij)`. Pardoning multiplies c_ij by v_i / v_j where v_j > v_i. The trust
    `t_i = 1 - max_j c_ij` is divided by its maximum, mapped to `kappa (ln(t / (1 - t)) + 1/2)` and clipped to [0, 1].
    If all histories are identical, the result is zero.

    It detects any number of Sybils with a common goal if honest clients differ, but not a single attacker. Aggregation
    weights are ignored. State: one vector [D] per client.

    Raises BadInput if there is only one client.

    Source: Fung et al. (2020). Differs: no feature-importance weighting, and a mean of the updates instead of their
    sum.
    """

    label = "FoolsGold"
    tag = "by trust"
    heeds_lengths: ClassVar = True
    heeds_weights: ClassVar = False
    by_client: ClassVar = True

    kappa: float = Field(1.0, gt=0, le=100, description="confidence parameter: larger values push trust towards 0 or 1")

    def init(self, world, space):
        zero = torch.zeros(space.width, dtype=world.dtype, device=world.device)
        return PartState(own={"sent": ClientTable(world.clients, zero)})

    def combine(self, world, total, weights, expected, cohort, mine):
        x = row_math.gathered(total)
        sent = mine.own["sent"] + x
        weight = trust(sent, self.kappa)   # the largest is 1, unless all are 0
        return weight.to(x) / weight.sum().clamp(min=1).to(x) @ x, PartState(own={"sent": sent})

    def problems_with_data(self, plan):
        if len(plan.world.eligible) < 2:
            yield Problem("aggregate: fools_gold compares clients, but only one participates", "use at least 2 clients")

    def phrase(self):
        return (
            "the server down-weighted clients with similar update histories (FoolsGold, Fung et al., 2020; "
            f"kappa = {self.kappa:g})"
        )


def trust(sent: Tensor, kappa: float, judged: Tensor | None = None) -> Tensor:
    """The trust [.., C] (float64), 0 to 1, in clients that have sent rows [.., C, D] in all.

    judged [.., C] says who gets any, where the others are there to be compared with: trust is relative to the most
    trusted, so that these must go before it is.
    """
    gram = row_math.products(sent)
    length = gram.diagonal(dim1=-2, dim2=-1).sqrt().clamp(min=1e-300)
    alike = gram / length[..., None] / length[..., None, :]
    alike.diagonal(dim1=-2, dim2=-1).zero_()
    most = alike.amax(-1)
    pardon = (most[..., None] / most.clamp(min=1e-300)[..., None, :]).clamp(max=1)
    apart = (1 - (alike * pardon).amax(-1)).clamp(0, 1)
    if judged is not None:
        apart = apart * (judged.to(apart.device) & (apart > ROUNDING))
    apart = apart / apart.amax(-1, keepdim=True).clamp(min=1e-300)
    return (kappa * (torch.logit(apart) + 0.5)).clamp(0, 1)
