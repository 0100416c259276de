from __future__ import annotations

from collections.abc import Iterator

from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl


@fl.part
class SharpnessAware(fl.Correct):
    """Sharpness-aware minimisation on each client, which seeks flat minima (FedSAM).

    step_gradient: a batch's gradient g [C, P] is replaced by the gradient on the same batch at w + rho g / |g|.
    A step takes two forward and backward passes; nothing more is sent.
    Raises BadInput for rho out of range, after another correction, and beside a fairness penalty.
    Source: Caldarola et al. (2022). Differs: no adaptive variant (ASAM), and no weight averaging on the server (SWA).
    """

    label = "Sharpness-aware (FedSAM)"
    tag = "nothing remembered"

    rho: float = Field(0.05, ge=0, le=100, description="radius of the perturbation; 0 is plain training")

    def step_gradient(self, g: Tensor, step: fl.LocalStep) -> Tensor:
        ascent = self.rho * g / g.norm(dim=1, keepdim=True).clamp(min=1e-12)
        return step.world.gradient(step.weights + ascent, step.x, step.y, step.share)[0]

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        if next(iter(e.local.corrections), self) != self:
            yield fl.Problem("local.correct = SharpnessAware replaces the gradient that earlier corrections changed",
                             "put it first")
        if e.local.needs_plain:
            yield fl.Problem(f"local.correct = SharpnessAware would drop the loss of local = {type(e.local).__name__}",
                             "remove one", "local")
        for f in e.fairness:
            if fl.implements(f, "penalty"):
                yield fl.Problem("local.correct = SharpnessAware would drop the penalty of fairness = "
                                 f"{type(f).__name__}",
                                 "remove one", "fairness")

    def phrase(self) -> str:
        return f"sharpness-aware minimisation with rho = {self.rho:g} (FedSAM, Caldarola et al., 2022)"
