import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage
from ...core.types import Block, ClientTable, PartState
from ..aggregate.mean import Mean
from ..no_effect import single_client, single_step
from .base import Correct
from .client_weights import mean_weight, privacy_misfits


@part
class ControlVariate(Correct):
    """Correct client drift with control variates (SCAFFOLD).

    Each client stores c_i [D] and the server their mean c [D], where D is the number of transmitted parameters. Local
    steps use the gradient `g - c_i + c`. After the round, `c_i = c_i - c + (start - end) / path`, where path is the sum
    of the learning rates of the steps taken. With momentum, path is adjusted as in FedNova, so that c_i remains a
    weighted mean of the client's gradients. Clients upload the change of c_i in a block "control" and download c; both
    count towards the communication cost.

    By default, c is the mean of the c_i under the aggregation weights, such as sample counts. It stays exact under
    client sampling, because each client scales its upload by its weight relative to the mean weight.

    Raises BadInput unless clients use SGD or DP-SGD, and the aggregator is the mean or weights clients equally.

    Source: Karimireddy et al. (2020), option II, with equal weights. The weighted form is that of FLamby.
    """

    label = "Control variates (SCAFFOLD)"
    tag = "clients remember"
    supports_dp_sgd = True
    divides_by_path = True
    earlier_defaults = {"weighted": False}

    weighted: bool | None = Field(None, description="whether the control variates are weighted like the updates "
                                                    "instead of equally; if empty, as the aggregator requires")

    @property
    def equal_weights(self):
        return not self.weighted

    @property
    def follows_weights(self):
        return self.weighted is None

    def misfits(self, e):
        if self.weighted and not isinstance(e.aggregate, Mean):
            yield Problem("local.correct = ControlVariate with weighted = True needs aggregate = Mean",
                          "choose that, or set weighted to False", "aggregate")
        elif self.weighted is not False:
            yield from privacy_misfits(e, "weighted control variates")

    def stages(self, e):
        if e.encode.sums and not e.aggregate.equal_weights:   # clients weight their whole upload before masking it
            yield Stage(Point.AGGREGATE, self._divide_by_mean_weight)
        elif self.weighted or not e.aggregate.equal_weights:
            yield Stage(Point.UPDATE, self._scale_by_weight)

    def _divide_by_mean_weight(self, blocks, ctx):
        return blocks | {"control": blocks["control"] / mean_weight(ctx)}

    def _scale_by_weight(self, updates, ctx):
        weights = ctx.plan.experiment.aggregate.weigh(ctx.cohort.sizes) / mean_weight(ctx)
        updates = updates.clone()
        ctx.blocks(updates)["control"].mul_(weights.to(updates)[:, None])
        return updates

    def blocks(self, world):
        return (Block("control", world.sent.width, shapes=world.layout.shapes_in(world.sent)),)

    def init(self, world):
        zero = torch.zeros(world.sent.width, dtype=world.dtype, device=world.device)
        return PartState(own={"c": ClientTable(world.clients, zero)}, shared={"c": zero})

    def affine(self, world, start, mine):
        return 0.0, world.sent.put(mine.shared["c"] - mine.own["c"])

    def finish(self, world, start, end, path, mine):
        drift = world.sent.take(start - end).div_(path.clamp(min=torch.finfo(path.dtype).tiny))
        change = drift.sub_(mine.shared["c"]).mul_(path > 0)   # who took no step learnt nothing
        return {"control": change}, {"c": mine.own["c"] + change}

    def fold(self, world, value, memory, share):
        return PartState(memory.own, {"c": memory.shared["c"] + share * value["control"]})

    def remarks(self, plan):
        yield from single_client(self, plan)
        if plan.participation.rate == 1 and plan.experiment.encode.name == "uncompressed":   # they cancel in the mean
            yield from single_step(self, plan)

    def phrase(self):
        weights = "" if self.weighted is False else " weighted like the updates"
        return f"control variates{weights} (SCAFFOLD, Karimireddy et al., 2020, option II)"
