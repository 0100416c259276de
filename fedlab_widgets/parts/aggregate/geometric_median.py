from pydantic import Field

from ...core.spec.part import part
from ..shared_scenarios import defence
from . import row_math
from .base import Aggregate


@part
class GeometricMedian(Aggregate):
    """Take the point with the smallest sum of distances to all updates (RFA).

    Maps updates x [C, D] with weights a [C] to z [D]. Starting from the mean, it repeats the smoothed Weiszfeld step `z
    = sum_i b_i x_i / sum_i b_i` with `b_i = a_i / max(nu, |x_i - z|)` until a step is shorter than `tolerance` times
    the median distance. Iterations use only the C² pairwise distances, so their number hardly affects the cost.
    Requires an honest majority. Memory: C × D values.

    Raises no errors of its own.

    Source: Pillutla et al. (2022) (RFA), which stops after three or four steps.
    """

    tag = "robust to liars"
    scenario = defence(
        "Attackers send reversed, enlarged updates, and the mean learns nothing. The geometric median stays near the "
        "honest majority, so its accuracy rises.")

    nu: float = Field(1e-6, gt=0, le=1e3,
                      description="smoothing constant: lower bound on distances in the Weiszfeld weights")
    steps: int = Field(100, ge=1, le=10_000, description="maximum number of Weiszfeld iterations")
    tolerance: float = Field(1e-6, ge=0, le=1,
                             description="stopping tolerance for a step, relative to the median distance")

    def finish(self, total, weights, expected):
        x = row_math.gathered(total)
        apart = row_math.squared_distances(x)
        mix = share = weights.to(apart.device) / weights.sum().clamp(min=1e-300)
        for _ in range(self.steps):
            away = (apart @ mix - mix @ apart @ mix / 2).clamp(min=0).sqrt()   # |row_i - z|, for z = mix @ rows
            new = share / away.clamp(min=self.nu)
            new = new / new.sum().clamp(min=1e-300)
            moved, mix = new - mix, new
            if -moved @ apart @ moved / 2 <= (self.tolerance * row_math.middle(away)) ** 2:
                break
        return mix.to(x) @ x

    def warning(self, count):
        return ("the geometric median is not robust with fewer than 3 updates, and received "
                f"{count}") if count < 3 else None

    def phrase(self):
        return (
            f"the server took their geometric median (RFA, Pillutla et al., 2022; at most {self.steps:,} Weiszfeld"
            f" steps, nu = {self.nu:g})"
        )
