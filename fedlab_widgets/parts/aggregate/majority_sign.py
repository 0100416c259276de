from typing import ClassVar

import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from .base import Aggregate


@part
class MajoritySign(Aggregate):
    """Move each parameter in the direction for which most clients vote (signSGD with majority vote).

    Accumulates the weighted sum [D] of the signs of the updates [C, D] and returns `step` times its sign, which is 0
    for a tie. NaN values do not vote. Requires an honest majority. One bit per coordinate would suffice, but the
    communication cost is that of the chosen codec.

    Raises BadInput if clients send more than the update.

    Source: Bernstein et al. (2019). Differs: there clients send gradients; with several local steps, this uses the sign
    of the whole update.
    """

    label = "Majority vote"
    tag = "by vote"
    folds: ClassVar = True
    smooth: ClassVar = False   # near an even vote, rounding decides

    step: float = Field(1e-3, gt=0, le=100, description="distance that every parameter moves per round")

    def fold(self, total, rows, weights):
        votes = weights.to(rows) @ rows.sign().nan_to_num_(0)
        return votes if total is None else total + votes

    def finish(self, total, weights, expected):
        return self.step * torch.sign(total)

    def misfits(self, e):
        if any(c.equal_weights for c in e.local.corrections):
            yield Problem("aggregate = MajoritySign takes steps of a fixed size, but local.correct relies on the "
                          "mean of the updates", "remove the correction, or set aggregate to 'mean'", "local.correct")

    def problems_with_data(self, plan):
        if len(plan.space.blocks) > 1:
            more = ", ".join(b.name for b in plan.space.blocks[1:])
            yield Problem(f"aggregate: majority_sign keeps only signs, but local sends {more} with the update",
                          "remove the correction from local.correct, or choose another aggregator")

    def phrase(self):
        return (
            "the server took the majority sign of every coordinate (signSGD with majority vote, "
            f"Bernstein et al., 2019), scaled by {self.step:g}"
        )
