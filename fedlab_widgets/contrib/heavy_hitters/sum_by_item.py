from typing import Any

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Kind
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.row_math import gathered
from ..oracle.base import EXAMPLE
from .prefixes import as_bits, numbers


@part
class SumByItem(Aggregate):
    """Sum the parties' estimated counts item by item.

    Each update [C, D] is a list with estimates [E], three values about them, and items [E, M] as bits. The result is
    one such list with the E highest sums, in descending order. An item that a party does not list counts as 0, an
    estimate of exactly 0 marks an empty slot, and the three values are summed too. Only participating parties are
    counted. Estimates are not clipped at 0 before summing, which would bias the result.

    Raises BadInput for updates that are not such lists. Source: Zhang et al. (2025): the server side of heavy-hitter
    discovery.
    """

    in_menu = "no"
    tag = "of lists"
    takes = frozenset({Kind.VALUES, Kind.BITS})

    def combine(self, world, total, weights, expected, cohort, mine):
        rows, bits = gathered(total), world.net.bits.shape[-1]
        most = (rows.shape[1] - 3) // (bits + 1)
        estimate, about, items = rows.split([most, 3, most * bits], dim=1)
        used, by = estimate != 0, weights.to(rows)
        found, which = numbers(items.unflatten(1, (most, bits)))[used].unique(return_inverse=True)
        table = rows.new_zeros(len(rows), len(found))   # [C, items]
        sums = by @ table.index_put_((used.nonzero()[:, 0], which), estimate[used], accumulate=True)
        order = sums.argsort(descending=True, stable=True)[:most]
        value = rows.new_zeros(rows.shape[1])
        value[:len(order)] = sums[order]
        value[most:most + 3] = by @ about
        value[most + 3:most + 3 + len(order) * bits] = as_bits(found[order], bits, rows).flatten()
        return value, mine

    def problems_with_data(self, plan):
        if [b.name for b in plan.meant.blocks] != ["update", "about", "items"]:
            yield Problem(f"aggregate = SumByItem sums lists of items, but local = {plan.experiment.local._title} "
                          "sends none", "set local to 'prefix_extension', or aggregate to 'mean'", "local")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return "the server summed the parties' estimates item by item"
