from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import numpy as np
import torch
from numpy.polynomial import Chebyshev, Polynomial
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import Cohort, PartState, RunState, UpdateLayout, View
from ...core.world import World
from ...parts.aggregate import row_math
from ...parts.aggregate.base import Aggregate

if TYPE_CHECKING:
    from ...engine.plan import Plan

TANH = Chebyshev.interpolate(np.tanh, 15).convert(kind=Polynomial).coef[1::2].tolist()   # see `agreement`
NEAR = 1e-6   # of the range of a row: a lead that short may be one of rounding, and is none


@part
class PcbMerging(Aggregate):
    """Take each parameter from the clients that changed it most and agree on its direction (PCB-Merging).

    Maps updates [C, D] to [D]. Each update's magnitudes are clamped at both `tails` and scaled to [0, 1], giving u_i,
    or a_i with signs. A coordinate's score is `exp(C u_i^2) sum_j tanh(a_i a_j)`. Each client keeps its top fraction
    `keep` of scores, scaled to [0, 1]; the rest are 0. The result is the coordinate-wise, score-weighted mean of the
    clamped updates, or 0 where all scores are 0. Steps are larger than those of a mean, because clients with a zero
    score do not dilute a coordinate. It takes O(CD log D) time and several copies of the updates. It suits few
    clients per round: with more, it uses fewer parameters of each.

    Raises BadInput if clients send more than the update.

    Source: Du et al. (2024), following `pcb_ES.py` of the released code; its other files compare updates differently.
    The factor of 1.2 on the result is left to the server optimiser. The defaults of `keep` and `tails` come from
    `pcb-merging.py`.
    """

    label = "PCB-Merging"
    tag = "weight by weight"

    keep: float = Field(0.1, gt=0, le=1, description="fraction of the parameters to which each client contributes")
    tails: float = Field(1e-4, ge=0, lt=0.5,
                         description="fraction of a client's smallest and of its largest magnitudes that are clamped")

    @property
    def equal_weights(self) -> bool:
        return False   # who counts how much is another matter for each weight of the model

    def init(self, world: World, space: UpdateLayout) -> PartState:
        return PartState(shared={"speakers": torch.zeros(3, dtype=world.dtype, device=world.device)})

    def combine(self, world: World, total: list[Tensor], weights: Tensor, expected: float, cohort: Cohort,
                mine: PartState) -> tuple[Tensor, PartState]:
        merged, say = self._merge(total, weights)
        speakers = (say > 0).sum(0)   # of each weight
        shares = [(speakers == 0), (speakers == 1), (speakers > 1)]
        return merged, PartState(mine.own, {"speakers": torch.stack([some.to(merged).mean() for some in shares])})

    def finish(self, total: list[Tensor], weights: Tensor, expected: float) -> Tensor:
        return self._merge(total, weights)[0]

    def _merge(self, total: list[Tensor], weights: Tensor) -> tuple[Tensor, Tensor]:
        """The merged row [D], and how much say each client has in each weight [C, D]."""
        rows = row_math.gathered(total)
        sizes, signs, cut = rows.abs(), rows.sign(), int(self.tails * rows.shape[1])
        least, most = _at(sizes, cut), _at(sizes, rows.shape[1] - 1 - cut)
        u = _scaled(sizes, least, most)
        score = agreement(u * signs) * (len(rows) * (u * u - 1)).exp()   # - 1 scales a row, and keeps exp in range
        kept = max(round(self.keep * rows.shape[1]), 1)
        say = _scaled(score, _at(score, max(rows.shape[1] - 1 - kept, 0)), score.amax(1, keepdim=True))
        say *= weights.to(rows)[:, None] * (most > 0) * (say > NEAR)   # who changed nothing has no say
        return (say * signs * sizes.clamp(least, most)).sum(0) / say.sum(0).clamp(min=1e-12), say

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if beside := [block.name for block in plan.meant.blocks[1:]]:
            yield Problem(f"aggregate: {self._title} compares the magnitudes of parameter changes, but local = "
                          f"{plan.experiment.local._title} also sends {listed(beside)}",
                          "remove the correction that sends it, or choose aggregate = Mean", "local")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        """Plot the fractions of parameters with no, one or several contributing clients."""
        found = state.memory["aggregate"].shared.get("speakers")
        return {} if found is None or not len(cohort) else {"speakers": View(
            "lines", "Contributors per parameter",
            "Fraction of parameters to which no client, one client or several clients contribute. A single "
            "contributor's change is applied in full, whereas a mean would dilute it.",
            ("no client", "one client", "several"), tuple(found.tolist()))}

    def phrase(self) -> str:
        return (f"the server kept the {100 * self.keep:g}% of each client's parameters that changed most and in "
                "agreement with other clients, and averaged those (PCB-Merging, Du et al., 2024)")


def agreement(x: Tensor) -> Tensor:
    """sum_j tanh(x_i x_j) of each entry of rows x [C, D] within -1 .. 1, in C D steps where pairs would take C^2 D.

    tanh is a sum of odd powers there, right to 1e-8, and sum_j (x_i x_j)^p = x_i^p sum_j x_j^p.

    >>> agreement(torch.tensor([[1.0], [0.5]])).T   # tanh 1 + tanh 1/2, and tanh 1/2 + tanh 1/4
    tensor([[1.2237, 0.7070]])
    """
    total, power, square = torch.zeros_like(x), x, x * x
    for factor in TANH:
        total += factor * power * power.sum(0)
        power = power * square
    return total


def _at(values: Tensor, place: int) -> Tensor:
    """The value [C, 1] at a place of each row of values [C, D] in ascending order, from 0.

    >>> _at(torch.tensor([[3.0, 1.0, 2.0, 5.0]]), 1), _at(torch.tensor([[3.0, 1.0, 2.0, 5.0]]), 2)
    (tensor([[2.]]), tensor([[3.]]))
    """
    below, above = place + 1, values.shape[1] - place   # not kthvalue, which may vary on a GPU
    if below < above:
        return values.topk(below, sorted=False, largest=False).values.amax(1, keepdim=True)
    return values.topk(above, sorted=False).values.amin(1, keepdim=True)


def _scaled(values: Tensor, low: Tensor, high: Tensor) -> Tensor:
    """values [C, D] on a line that leads from 0 at low [C, 1] to 1 at high; where these are one, 1 from there on."""
    return torch.where(high - low > NEAR * high.abs(), ((values - low) / (high - low)).clamp(0, 1),
                       (values >= low).to(values))
