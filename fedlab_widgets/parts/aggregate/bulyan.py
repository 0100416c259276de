from typing import ClassVar

import torch
from pydantic import Field

from ...core.spec.part import part
from ..shared_scenarios import defence
from . import byzantine_tolerance, row_math
from .base import Aggregate


@part
class Bulyan(Aggregate):
    """Select updates by repeated Krum, then average the values closest to the median of each coordinate.

    Maps updates [C, D] to [D]. Krum is applied C - 2f times, each time to the remaining updates (with correspondingly
    fewer neighbours, but at least one). In each coordinate, the C - 4f selected values closest to their median are
    averaged. Tolerates f Byzantine clients per round and requires 4f + 3 updates; in a round with fewer, f is reduced.
    With f = 0 it is the mean. Aggregation weights are ignored. Memory: two copies of the updates and C² distances in
    float64.

    Raises BadInput if too few updates are expected per round, and warns of more than f malicious clients.

    Source: El Mhamdi et al. (2018).
    """

    tag = "robust to liars"
    heeds_weights: ClassVar = False
    room: ClassVar = (4, 3)
    smooth: ClassVar = False   # of two rows with one score, rounding says which is chosen
    scenario = defence(
        "Attackers send reversed, enlarged updates, and the mean learns nothing. Bulyan selects updates and then "
        "trims them, so its accuracy rises.",
        shared={"partition.clients": 20}, changes={"aggregate.f": 4})

    f: int = Field(1, ge=0, le=100_000, description="number of Byzantine clients tolerated per round")

    def finish(self, total, weights, expected):
        x, f = row_math.gathered(total), byzantine_tolerance.fits(self, sum(map(len, total)))
        if f == 0:
            return x.mean(0)
        chosen = selected(row_math.squared_distances(x), len(x) - 2 * f, f)
        return row_math.by_column(x[chosen], lambda columns: around_median(columns, len(x) - 4 * f))

    warning = byzantine_tolerance.small
    problems_with_data = byzantine_tolerance.lacking
    remarks = byzantine_tolerance.exceeded

    def phrase(self):
        return f"the server aggregated them with Bulyan (El Mhamdi et al., 2018; f = {self.f:,})"


def selected(apart: torch.Tensor, count: int, f: int) -> torch.Tensor:
    """The rows [count] that Krum keeps one after another, from the squared distances [C, C] of all.

    Distances are sorted once; whoever was chosen is passed over. One after another is the definition, so it is a loop.
    """
    apart, who = apart.sort(dim=1)
    apart, who = apart[:, 1:], who[:, 1:]   # the first is the row's own, zero
    left, chosen = torch.ones(len(apart), dtype=torch.bool, device=apart.device), []
    for size in range(len(apart), len(apart) - count, -1):
        here = left[who]
        near = here & (here.cumsum(1) <= max(1, size - f - 2))
        score, far = torch.where(near, apart, 0.0).sum(1), torch.where(here, apart, 0.0).sum(1)
        best = row_math.lowest(torch.where(left, score, torch.inf), far)[0]
        chosen.append(best)
        left[best] = False
    return torch.stack(chosen)


def around_median(columns: torch.Tensor, count: int) -> torch.Tensor:
    """Of ascending columns [W, n] the mean [W] of the `count` values nearest to the median: they stand side by side.

    >>> around_median(torch.tensor([[0.0, 4.0, 5.0, 7.0, 20.0]]), 3).tolist()   # the median is 5
    [5.333333492279053]
    """
    n = columns.shape[1]
    median = (columns[:, (n - 1) // 2] + columns[:, n // 2])[:, None] / 2
    reach = torch.maximum(median - columns[:, :n - count + 1], columns[:, count - 1:] - median)
    first = reach.argmin(1, keepdim=True)
    place = torch.arange(n, device=columns.device)
    return torch.where((place >= first) & (place < first + count), columns, 0.0).sum(1) / count
