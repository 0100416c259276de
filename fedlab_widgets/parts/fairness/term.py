from typing import ClassVar

from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.types import PartState
from ..no_effect import single_client
from ..shared_scenarios import client_fairness
from .client_loss import ClientLoss


@part
class TERM(ClientLoss):
    """Tilted empirical risk minimisation (TERM): weight clients exponentially by their loss.

    Client k gets the weight p_k e^(t F_k), where F_k is its mean loss (nats per sample) under the model it received and
    p_k is the aggregator's own weight. One full-batch step then descends the gradient of (1/t) log sum_k p_k e^(t F_k),
    which approaches the mean loss for small t and the largest loss for large t. t = 0 is plain averaging. Each client
    uploads 4 more bytes in float32.

    Raises BadInput for t outside 0 to 100, with an aggregator that ignores weights, and with secure aggregation.
    Source: Li et al. (2021d), applied across clients.
    """

    label = "TERM"
    when = "to prioritise the clients with the highest loss; it is simple and stateless"
    scenario = client_fairness(
        "The mean neglects clients that hold only high earners. TERM raises the worst client's accuracy: choose "
        "“Clients” in the Disparity tile's menu to compare.", changes={"fairness.0.t": 5.0})

    t: float = Field(1.0, ge=0, le=100,
                     description="tilt: 0 minimises the mean loss, and larger values emphasise the highest losses")

    def due(self, losses: Tensor, shares: Tensor, mine: PartState) -> tuple[Tensor, PartState]:
        return (self.t * losses + shares.log()).softmax(0), mine   # in logarithms: e^(t F) itself may overflow

    remarks: ClassVar = single_client

    def phrase(self) -> str:
        return f"each client's aggregation weight was multiplied by e^({self.t:g} loss) (TERM, Li et al., 2021d)"
