import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.types import PartState
from ..shared_scenarios import defence
from . import row_math
from .base import Aggregate


@part
class CentredClipping(Aggregate):
    """Clip the updates around the previous aggregate, then average them (centred clipping).

    Maps updates x [C, D] to v [D]. Starting from the previous round's v (initially 0), it repeats `v += mean_i (x_i -
    v) min(1, tau / |x_i - v|)` `steps` times, so one client moves v by at most tau / C per step. Requires an honest
    majority. Aggregation weights are ignored. State: v. Memory: two copies of the updates.

    Raises no errors of its own.

    Source: Karimireddy et al. (2021). Differs: there clients send momenta. The default radius, the median of the
    distances `|x_i - v|` in each step, is our addition, because update norms are not known in advance.
    """

    label = "Centered clipping"
    tag = "robust to liars"
    heeds_lengths = True
    heeds_weights = False
    scenario = defence(
        "Attackers send reversed, enlarged updates, and the mean learns nothing. Clipping limits each client's "
        "influence, so the accuracy rises.")

    tau: float | None = Field(None, gt=0, le=1e9,
                              description="clipping radius; if empty, the median distance from the current aggregate")
    steps: int = Field(1, ge=1, le=100, description="clipping iterations per round")

    def init(self, world, space):
        return PartState(shared={"last": torch.zeros(space.width, dtype=world.dtype, device=world.device)})

    def combine(self, world, total, weights, expected, cohort, mine):
        away, v = row_math.gathered(total).clone(), 0
        move = mine.shared["last"]
        for _ in range(self.steps):
            v, away = v + move, away.sub_(move)   # row_i - v
            lengths = row_math.norms(away)
            scale = row_math.shrink(lengths, row_math.middle(lengths) if self.tau is None else self.tau)
            move = scale.to(away) @ away / len(away)
        return v + move, PartState(shared={"last": v + move})

    def phrase(self):
        return ("the server clipped them around the previous aggregate "
                + ("to the median distance from it" if self.tau is None else f"to a radius of {self.tau:g}")
                + f" and averaged them (centred clipping, Karimireddy et al., 2021; {self.steps:,} "
                + f"step{'s' * (self.steps > 1)})")
