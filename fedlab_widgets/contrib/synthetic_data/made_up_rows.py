from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.world import World
from ...parts.distribute.base import GlobalStart
from . import EXAMPLE
from .synthetic_table import SyntheticTable, marginals_of


@part
class MadeUpRows(GlobalStart):
    """Send the synthetic table as compact category codes instead of floating-point weights.

    Clients start from the model [P], viewed as [C, P] without a copy. A value of a column with n categories costs
    ceil(log2 n) bits.

    Raises BadInput without `SyntheticTable`. Source: none; this is the shortest fixed-length code.
    """

    label = "Synthetic samples"
    when = "with net = SyntheticTable, whose weights are the synthetic data"
    certain = False   # it is, but fewer bytes than weights would take

    def price(self, world: World) -> int:
        rows = world.layout.shapes[world.layout.names.index("y")].numel()
        return -(-rows * sum((c.values - 1).bit_length() for c in marginals_of(world).columns) // 8)

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.net, SyntheticTable):
            yield Problem(f"distribute = MadeUpRows sends a table, but net = {e.net._title} is not one",
                          "set distribute to 'broadcast'", "net")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        return "silos received the synthetic data"
