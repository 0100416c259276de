from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pydantic import Field
from torch import Tensor

from ...core.float64 import double
from ...core.notes import Note
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder
from ...core.types import PartState
from ..shared_scenarios import client_fairness
from .client_loss import ClientLoss
from .releases import privacy_unit

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...experiments.experiment import Experiment


@part
class QFFL(ClientLoss):
    """q-FFL (q-FedAvg): weight clients by their loss to the power q, for more uniform performance across clients.

    Client k gets the weight p_k F_k^q, where F_k is its mean loss (nats per sample) under the model it received and p_k
    is the aggregator's own weight. This gives the gradient of sum_k p_k F_k^(q + 1) / (q + 1). To account for its
    Lipschitz constant, the weighted mean of the updates u_k [D] is divided by 1 plus the weighted mean of q |u_k|^2 /
    (lr F_k), where lr is the client learning rate. q = 0 is plain averaging. Each client uploads 4 more bytes in
    float32. Under DP-SGD an update's norm is mostly noise, so the divisor is 1 + q.

    The divisor grows with the number of local steps. With whole epochs, q = 1 slows training so much that the worst
    client loses too, so a large q needs few local steps or many rounds.

    Raises BadInput for q outside 0 to 20, with an aggregator that ignores weights or returns a model per client, with
    secure aggregation, and with local training other than SGD, whose updates are not sums of gradients. Source:
    Li et al. (2020a), with L = 1 / lr, and its code.
    """

    label = "q-FFL"
    when = "to trade mean accuracy for more uniform accuracy across clients"
    scenario = client_fairness(
        "The mean neglects clients that hold only high earners. q-FFL raises the worst client's accuracy: choose "
        "“Clients” in the Disparity tile's menu to compare.", changes={"fairness.0.q": 5.0})

    earlier_defaults = {"q": 1.0}

    q: float = Field(0.1, ge=0, le=20,
                     description="exponent of the loss: 0 is plain averaging, and larger values give more uniform "
                                 "performance")

    def misfits(self, e: Any) -> Iterator[str]:
        yield from super().misfits(e)
        reads_norms = privacy_unit(e) != "sample"
        if reads_norms and (not e.local.sums_gradients or any(c.rescales for c in e.local.corrections)):
            yield Problem(f"fairness = QFFL estimates gradient norms from the updates, but local = {e.local._title} "
                          "does not send sums of gradients",
                          "set local to 'sgd' without normalise_steps, or fairness to 'term'", "local")
        if e.aggregate.returns_rows:
            yield Problem("fairness = QFFL rescales the step of the global model, but aggregate = "
                          f"{e.aggregate._title} returns a model per client",
                          "set aggregate to 'mean', or fairness to 'term'", "aggregate")

    def due(self, losses: Tensor, shares: Tensor, mine: PartState) -> tuple[Tensor, PartState]:
        return shares * losses.clamp(min=1e-10) ** self.q, mine

    def stages(self, e: Experiment) -> Iterator[Stage]:
        if privacy_unit(e) != "sample":
            # The losses behind the damping are side messages, which are checked against privacy claims themselves.
            yield Stage(Point.CONTRIBUTION, self._measure, StageOrder.OBSERVE, dp_safe=True)
        yield Stage(Point.AGGREGATE, self._divide, StageOrder.FIRST)

    def _measure(self, updates: Tensor, ctx: RoundContext) -> Tensor:
        """The divisor is 1 + the weighted mean of damping * |update|^2 / lr."""
        e, width = ctx.plan.experiment, ctx.plan.meant.blocks[0].width
        # A schedule may end at a rate of 0, where there is no update to damp.
        if lr := e.local.rate(ctx.round, e.rounds):
            norms = double(updates[:, :width]).square().sum(1).cpu()
            terms = self.damping(ctx.scratch["answers"][:, 0])[ctx.span] * norms / lr
            ctx.scratch["divisor"] = ctx.scratch.get("divisor", 1.0) + float(ctx.weights @ terms)
        return updates

    def _divide(self, blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
        divisor = 1 + self.q if privacy_unit(ctx.plan.experiment) == "sample" else ctx.scratch.get("divisor", 1.0)
        return blocks | {"update": blocks["update"] / divisor}

    def damping(self, losses: Tensor) -> Tensor:
        """The coefficient [C] of each client's squared update norm in the estimate of the Lipschitz constant."""
        return self.q / losses.cpu().double().clamp(min=1e-10)

    def private_variant(self, unit: str) -> str:
        return Note("under DP-SGD, q-FFL divides the server's step by 1 + q")

    def phrase(self) -> str:
        return (f"clients were weighted by their loss to the power of {self.q:g}, and the server step was divided by "
                "an estimate of the Lipschitz constant (q-FedAvg, Li et al., 2020a)")

    def private_phrase(self) -> str:
        return (f"clients were weighted by their loss to the power of {self.q:g}, and the server step was divided by "
                f"{1 + self.q:g} (following q-FFL, Li et al., 2020a)")
