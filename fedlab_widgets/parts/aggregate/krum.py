from typing import ClassVar

from pydantic import Field

from ...core.spec.part import part
from ...core.spec.plain_version import plain_version
from ...core.spec.problem import Problem
from ..shared_scenarios import defence
from . import byzantine_tolerance, row_math
from .base import Aggregate


@plain_version("krum")
@part
class Krum(Aggregate):
    """Select the update, or the few updates, closest to their nearest neighbours (Krum, Multi-Krum).

    Maps updates [C, D] to [D]. An update's score is the sum of its squared distances to its C - f - 2 nearest
    neighbours. Krum returns the update with the lowest score; Multi-Krum averages the `select` lowest, at most C - f.
    Tolerates f Byzantine clients per round and requires 2f + 3 updates; in a round with fewer, f is reduced, and one or
    two updates are averaged. Aggregation weights are ignored. Memory: C × D values and C² distances in
    float64.

    Raises BadInput if too few updates are expected per round, and warns of more than f malicious clients.

    Source: Blanchard et al. (2017).
    """

    tag = "robust to liars"
    heeds_weights: ClassVar = False
    room: ClassVar = (2, 3)
    smooth: ClassVar = False   # of two rows with one score, rounding says which stays
    scenario = defence(
        "Attackers send reversed, enlarged updates, and the mean learns nothing. Krum keeps the update closest to its "
        "neighbours, so its accuracy rises.")

    f: int = Field(2, ge=0, le=100_000, description="number of Byzantine clients tolerated per round")
    select: int = Field(1, ge=1, le=100_000,
                        description="number of updates selected and averaged: 1 is Krum, more is Multi-Krum")

    def finish(self, total, weights, expected):
        x, f = row_math.gathered(total), byzantine_tolerance.fits(self, sum(map(len, total)))
        if len(x) < 3:
            return x.mean(0)
        apart = row_math.squared_distances(x).sort(dim=1).values
        score = apart[:, 1:len(x) - f - 1].sum(1)   # the first is its own, zero
        return x[row_math.lowest(score, apart.sum(1))[:min(self.select, len(x) - f)]].mean(0)

    warning = byzantine_tolerance.small

    def problems_with_data(self, plan):
        yield from byzantine_tolerance.lacking(self, plan)
        count = byzantine_tolerance.coming(plan)[0]
        if self.select > max(1, count - self.f) + 1e-9:
            yield Problem(f"aggregate: krum with select = {self.select} could select Byzantine updates, since f = "
                          f"{self.f} of {count:g} clients may be malicious",
                          f"set select to {max(1, int(count + 1e-9) - self.f)} or less",
                          "partition.clients", [{".select": max(1, int(count + 1e-9) - self.f)}])

    remarks = byzantine_tolerance.exceeded

    def phrase(self):
        return (
            f"the server averaged the {self.select:,} updates with the lowest scores (Multi-Krum, "
            f"Blanchard et al., 2017; f = {self.f:,})"
            if self.select > 1
            else f"the server selected the update with the lowest score (Krum, Blanchard et al., 2017; f = {self.f:,})"
        )
