import math
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Kind
from ...parts.correct.base import Correct
from .collaborators import Collaborators

TINY = 1e-10   # of the released code: below this a threshold is noise


@part
class Critical(Correct):
    """Send a mask of the parameters that mattered most in local training, one bit each (FedCAC).

    Training is unchanged. A parameter's sensitivity is `|(end - start) end|`. In each tensor of n parameters, the
    `floor(tau n)` most sensitive are critical, including ties. If the threshold is 1e-10 or less, all parameters with
    positive sensitivity are critical, as in the released code; unchanged parameters never are. The mask [C, D] is sent
    uncompressed in the block "critical" and costs D / 8 bytes per client.

    Raises BadInput unless the aggregator is `Collaborators`.

    Source: Wu et al. (2023b), following their released code. They use tau = 0.5 for CIFAR-10.
    """

    label = "Critical parameters (FedCAC)"
    tag = "models of their own"
    supports_dp_sgd = True

    tau: float = Field(0.5, ge=0, le=1, description="fraction of each tensor's parameters that are critical")

    def blocks(self, world):
        return (Block("critical", world.sent.width, Kind.BITS, world.layout.shapes_in(world.sent)),)

    def finish(self, world, start, end, path, mine):
        sizes = self.blocks(world)[0].sizes
        sensitive = world.sent.take((end - start).mul_(end).abs_())
        masks = [most(some, math.floor(self.tau * some.shape[1])) for some in sensitive.split(sizes, dim=1)]
        return {"critical": torch.cat(masks, dim=1)}, {}

    def misfits(self, e):
        if not isinstance(e.aggregate, Collaborators):
            yield Problem(f"local.correct = Critical sends a mask that aggregate = {e.aggregate._title} does not use",
                          "set aggregate to 'collaborators' and distribute to 'own_models', or remove the correction",
                          "aggregate")

    def example(self) -> dict[str, Any]:
        return {"local": {"part": "sgd", "steps": 3, "batch": 8, "correct": "critical"}, "aggregate": "collaborators",
                "distribute": "own_models"}

    def phrase(self):
        return (f"an uploaded mask of the {100 * self.tau:g}% most sensitive parameters of each tensor (FedCAC, "
                "Wu et al., 2023b)")


def most(sensitive: Tensor, k: int) -> Tensor:
    """The mask [C, n], 1 for the k largest of each row of sensitive [C, n] >= 0, for ties with the last of them, and
    for all above 0 where that one is at most TINY.

    >>> most(torch.tensor([[0.3, 0.1, 0.2], [0.0, 0.5, 0.0]]), 2).tolist()
    [[1.0, 0.0, 1.0], [0.0, 1.0, 0.0]]
    """
    if not k:
        return torch.zeros_like(sensitive)
    last = sensitive.topk(k, dim=1, sorted=False).values.amin(1, keepdim=True)   # CUDA has no deterministic kthvalue
    return ((sensitive >= last) & (last > TINY) | (sensitive > 0) & (last <= TINY)).to(sensitive)
