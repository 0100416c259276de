from typing import ClassVar

import torch
from pydantic import Field

from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from . import byzantine_tolerance, row_math
from .base import Aggregate
from .median import Median
from .pre_aggregator import Before, knows_clients


@part
class NearestNeighbourMixing(Before):
    """Replace each update by the mean of its nearest neighbours, then apply another aggregator (NNM).

    Each of the updates [C, D] becomes the mean of the C - f updates closest to it, including itself, and goes to the
    aggregator `then` with its own weight. Tolerates f Byzantine clients per round and requires 2f + 1 updates; in a
    round with fewer, f is reduced. Memory: three copies of the updates and C² distances in float64.

    Raises BadInput if too few updates are expected per round, or if `then` must know which client sent each update.
    Warns of more than f malicious clients.

    Source: Allouah et al. (2023).
    """

    label = "Nearest-neighbour mixing"
    room: ClassVar = (2, 1)
    smooth: ClassVar = False   # of two rows equally far away, rounding says which is mixed in

    then: slot(Aggregate) = Field(Median(), description="aggregator applied to the mixed updates")
    f: int = Field(2, ge=0, le=100_000, description="number of Byzantine clients tolerated per round")

    def mix(self, world, x, weights, cohort):
        near = len(x) - byzantine_tolerance.fits(self, len(x))
        who = row_math.squared_distances(x).topk(near, dim=1, largest=False).indices.to(x.device)
        return torch.zeros(len(x), len(x)).to(x).scatter_(1, who, 1 / near) @ x, weights

    def warning(self, count):
        return byzantine_tolerance.small(self, count) or self.then.warning(count)

    def misfits(self, e):
        if name := knows_clients(self.then):
            yield Problem(f"aggregate: NearestNeighbourMixing mixes the updates of several clients, but {name} must "
                          "know which client sent each update", "choose another aggregator for then")

    problems_with_data = byzantine_tolerance.lacking
    remarks = byzantine_tolerance.exceeded

    def phrase(self):
        return (
            f"the server replaced each by the mean of all updates except the {self.f:,} furthest from it "
            f"(nearest-neighbour mixing, Allouah et al., 2023), and {self.then.phrase()}"
        )
