from typing import ClassVar

from pydantic import Field

from ...core.spec.part import part
from ...core.types import Kind
from ..shared_scenarios import defence
from . import byzantine_tolerance, row_math
from .base import Aggregate


@part
class TrimmedMean(Aggregate):
    """Average each coordinate without its f largest and f smallest values.

    Maps updates [C, D] to [D]. Tolerates f Byzantine clients per round and requires 2f + 1 updates; in a round with
    fewer, f is reduced so that at least one value remains. Aggregation weights are ignored. Memory: C × D values.

    Raises BadInput if too few updates are expected per round, and warns of more than f malicious clients.

    Source: Yin et al. (2018), which trims a fraction of the updates.
    """

    tag = "robust to liars"
    heeds_weights: ClassVar = False
    takes: ClassVar = frozenset({Kind.VALUES, Kind.RANKS})
    room: ClassVar = (2, 1)
    scenario = defence(
        "Attackers send reversed, enlarged updates, and the mean learns nothing. The trimmed mean drops each "
        "coordinate's extremes, so its accuracy rises.")

    f: int = Field(2, ge=0, le=100_000,
                   description="number of Byzantine clients tolerated per round, and of values trimmed at each end")

    def finish(self, total, weights, expected):
        x = row_math.gathered(total)
        cut = byzantine_tolerance.fits(self, len(x))
        return row_math.by_column(x, lambda columns: columns[:, cut:len(x) - cut].mean(1))

    warning = byzantine_tolerance.small
    problems_with_data = byzantine_tolerance.lacking
    remarks = byzantine_tolerance.exceeded

    def phrase(self):
        return (f"the server averaged every coordinate without its {self.f:,} largest and {self.f:,} "
                "smallest values (trimmed mean, Yin et al., 2018)")
