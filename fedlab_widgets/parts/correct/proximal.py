from pydantic import Field

from ...core.spec.part import part
from ..no_effect import single_step
from .base import Correct


@part
class Proximal(Correct):
    """Add a proximal term that keeps local weights close to the global model (FedProx).

    Adds `mu / 2 |w - start|^2` to the local loss, so the gradient [C, P] becomes `g + mu (w - start)`. mu = 0 is
    FedAvg.

    Raises BadInput if mu is outside [0, 100].

    Source: Li et al. (2020b). Differs from the paper: a fixed number of local steps instead of a solver tolerance.
    """

    label = "Proximal term (FedProx)"
    tag = "nothing remembered"
    supports_dp_sgd = True

    mu: float = Field(0.01, ge=0, le=100, description="strength of the proximal term")

    def affine(self, world, start, mine):
        row = start if start.stride(0) else start[:1]   # one row where all start alike
        return self.mu, (-self.mu * row).expand_as(start)

    def remarks(self, plan):
        yield from single_step(self, plan)

    def phrase(self):
        return f"a proximal term, mu = {self.mu:g} (FedProx, Li et al., 2020b)"
