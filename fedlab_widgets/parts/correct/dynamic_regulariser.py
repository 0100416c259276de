import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.stages import Point, Stage, StageOrder
from ...core.types import ClientTable, PartState
from .base import Correct
from .client_weights import mean_weight, privacy_misfits


@part
class DynamicRegulariser(Correct):
    """Add a dynamic regulariser that aligns local optima with stationary points of the global loss (FedDyn).

    Each client stores h_i [D], where D is the number of transmitted parameters. Local steps use the gradient `g - h_i +
    alpha (w - start)`. After the round, `h_i -= alpha (end - start)`, which is the final local gradient if the client
    converged. With s the fraction of clients that participated and d their mean update, the server computes `u += s d`
    and `model += d + u`. In the paper's notation u = -h / alpha. If a schedule weights clients, this affects d in the
    model update but not u, which must track the mean of the h_i. If the aggregator weights them, as by their samples,
    d is the weighted mean and s the participants' share of all weight, so that the weighted loss is minimised.

    Only the update is transmitted, as in FedAvg. Layers that stay local get the proximal term but not the linear term.

    Raises BadInput if alpha is outside [1e-6, 100] or an aggregator other than the mean weights clients.

    Source: Acar et al. (2021). Differs: a fixed number of local steps instead of exact minimisation, and the
    paper weights clients equally.
    """

    label = "Dynamic regulariser (FedDyn)"
    tag = "clients remember"
    supports_dp_sgd = True
    equal_weights = follows_weights = True

    alpha: float = Field(0.1, ge=1e-6, le=100, description="regularisation strength")

    def misfits(self, e):
        yield from privacy_misfits(e, "the regulariser's state")

    def stages(self, e):
        if e.aggregate.equal_weights:
            return
        if not e.encode.sums:
            yield Stage(Point.CONTRIBUTION, self._add_weighted, StageOrder.OBSERVE)
        yield Stage(Point.AGGREGATE, self._weighted_mean)

    def _add_weighted(self, updates, ctx):
        """Sum the updates under the aggregator's weights alone, without those of a schedule or a mitigation."""
        weights = ctx.plan.experiment.aggregate.weigh(ctx.cohort.sizes).to(updates)
        ctx.scratch["weighted"] = ctx.scratch.get("weighted", 0) + weights @ ctx.blocks(updates)["update"]
        return updates

    def _weighted_mean(self, blocks, ctx):
        """`settle` multiplies by the participants' share of the clients, which must give their share of the weight."""
        mean, expected = ctx.plan.experiment.aggregate, ctx.plan.expected
        if (total := ctx.scratch.get("weighted")) is None:   # secure aggregation hides the single updates
            total = blocks["update"] * mean.stands_for(float(mean.weigh(ctx.cohort.sizes).sum()), expected)
        count = mean.stands_for(len(ctx.cohort), expected)
        return blocks | {"mean update": total / max(count * mean_weight(ctx), 1e-300)}

    def init(self, world):
        zero = torch.zeros(world.sent.width, dtype=world.dtype, device=world.device)
        return PartState(own={"h": ClientTable(world.clients, zero)}, shared={"server_u": zero})

    def affine(self, world, start, mine):
        return self.alpha, world.sent.put(mine.own["h"]).add_(start, alpha=self.alpha).neg_()

    def finish(self, world, start, end, path, mine):
        return {}, {"h": mine.own["h"].sub(world.sent.take(end - start), alpha=self.alpha)}

    def settle(self, world, value, memory, share):
        return value | {"update": value["update"] + self._sum(memory, value, share)}

    def fold(self, world, value, memory, share):
        return PartState(memory.own, {"server_u": self._sum(memory, value, share)})

    def _sum(self, memory, value, share):
        """u, which is to be -1 / alpha times the mean of all h_i, and these know of no weights."""
        return memory.shared["server_u"] + share * value.get("mean update", value["update"])

    def remarks(self, plan):
        if plan.experiment.privatise is not None and plan.experiment.privatise.central:
            yield ("local.correct = DynamicRegulariser adds the sum of all past updates, including their noise, in "
                   "every round; epsilon still holds, but the model is much noisier")

    def phrase(self):
        return f"a dynamic regulariser, alpha = {self.alpha:g} (FedDyn, Acar et al., 2021)"
