from typing import Any

from ...core.messages import for_sampled, itemised
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...parts.distribute.base import GlobalStart
from ..oracle.base import EXAMPLE
from .prefixes import listed


@part
class Survivors(GlobalStart):
    """Send the parties only the surviving prefixes, for as long as they share one tree.

    Clients start from the model [P], viewed as [C, P] without a copy. Each listed prefix of l bits costs ceil(l / 8)
    bytes. The list goes to all sampled parties in the shared rounds and the round after, and later only to parties
    whose own list is not further ahead. The estimates stay on the server. The forecast of the communication cost
    assumes half of the longest list, because lists grow.

    Raises BadInput without `PrefixExtension`. Source: Zhang et al. (2025), where the server broadcasts the surviving
    prefixes.
    """

    label = "Surviving prefixes"
    when = "with local = PrefixExtension, whose parties need only the prefixes"
    certain = False

    def price(self, world):
        width, bits = world.net.bits.shape
        return width * -(-bits // 8) // 2

    def downloads(self, plan, state, cohort):
        local, world = plan.experiment.local, plan.world
        prefix, length = listed(world, state.model[None])
        size = int((prefix >= 0).sum()) * -(-int(length) // 8)
        if local.common(state.round):
            return for_sampled(cohort, size)
        return itemised(cohort.ids, size * (state.memory["local"].own["length"].gather(cohort.ids) < length).flatten())

    def misfits(self, e):
        if e.local.name != "prefix_extension":
            yield Problem(f"distribute = Survivors sends a list of prefixes, but local = {e.local._title} keeps none",
                          "set distribute to 'broadcast'", "local")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return "parties received the surviving prefixes"
