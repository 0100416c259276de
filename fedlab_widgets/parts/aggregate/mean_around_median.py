from typing import ClassVar

from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.types import Kind
from . import byzantine_tolerance, row_math
from .base import Aggregate


@part
class MeanAroundMedian(Aggregate):
    """Average the values closest to the median of each coordinate.

    Maps updates [C, D] to [D]. In each coordinate, the f values furthest from the median are dropped, on either side;
    of two equally distant values the smaller is kept. This drops half as many values as the trimmed mean. Tolerates f
    Byzantine clients per round and requires 2f + 1 updates; in a round with fewer, f is reduced. Aggregation weights
    are ignored. Memory: two copies of the updates.

    Raises BadInput if too few updates are expected per round, and warns of more than f malicious clients.

    Source: Xie et al. (2018), mean around median.
    """

    tag: ClassVar = "robust to liars"
    heeds_weights: ClassVar = False
    takes: ClassVar = frozenset({Kind.VALUES, Kind.RANKS})
    room: ClassVar = (2, 1)

    f: int = Field(2, ge=0, le=100_000,
                   description="number of Byzantine clients tolerated per round, and of values dropped per coordinate")

    def finish(self, total: list[Tensor], weights: Tensor, expected: float) -> Tensor:
        rows = row_math.gathered(total)
        keep = len(rows) - byzantine_tolerance.fits(self, len(rows))

        def closest(columns: Tensor) -> Tensor:
            middle = (columns[:, (len(rows) - 1) // 2] + columns[:, len(rows) // 2]) / 2
            order = (columns - middle[:, None]).abs().argsort(dim=1, stable=True)
            return columns.gather(1, order[:, :keep]).mean(1)

        return row_math.by_column(rows, closest)

    warning: ClassVar = byzantine_tolerance.small
    problems_with_data: ClassVar = byzantine_tolerance.lacking
    remarks: ClassVar = byzantine_tolerance.exceeded

    def phrase(self) -> str:
        return (f"the server averaged each coordinate without the {self.f:,} values furthest from its median (mean "
                "around median, Xie et al., 2018)")
