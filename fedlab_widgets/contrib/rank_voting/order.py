from typing import Any

from ...core.payload_bytes import native_price
from ...core.ranking import ballot
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...parts.distribute.base import GlobalStart
from . import EXAMPLE
from .scores_by_rank import ScoresByRank


@part
class Order(GlobalStart):
    """Send clients only the ranking of the scores, from which they rebuild the global model (FRL).

    All clients start from the global scores [P]. A tensor of n scores costs `n ceil(log2 n)` bits, with the total
    rounded up to whole bytes. The seed from which clients generate the fixed weights and sorted scores is not counted.

    Raises BadInput unless the server optimiser is `ScoresByRank`.

    Source: Mozaffari et al. (2023).
    """

    label = "Score ranking (FRL)"
    when = "with server = ScoresByRank, whose model is a ranking of scores that clients know"

    def misfits(self, e):
        if not isinstance(e.server, ScoresByRank):
            yield Problem(f"distribute = Order sends only a ranking of fixed scores, but server = {e.server._title} "
                          "produces new scores", "set server to 'scores_by_rank', or distribute to 'broadcast'",
                          "server")

    def price(self, world):
        return native_price(ballot(world.layout, world.sent))

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return "clients started from the global scores, of which they received only the ranking,"
