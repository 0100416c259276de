import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState
from ..correct.base import Correct
from .base import KeepsModel


class Anchored(Correct):
    """Pull local weights to a row that is given: g' = g + mu w - mu anchor, anchor [C, P] from the state."""

    supports_dp_sgd = True

    mu: float = Field(1.0, ge=0, description="strength of the proximal term")

    def affine(self, world, start, mine):
        return self.mu, -self.mu * mine.own["anchor"]


@part
class OwnModel(KeepsModel):
    """Train a personalised model on each client, regularised towards the global model (Ditto).

    Each client trains its model v [P] with the round's local optimiser and separately drawn batches, adding `mu (v -
    start)` to every gradient, where start is the model that it received. mu = 0 is local training only. A client that
    has never participated uses the global model. Malicious clients train their personalised model on clean data. It
    doubles the training time and stores P values per client, and v's own momentum or moments if those are kept.

    Raises BadInput if mu is outside [0, 100], the local training accepts no corrections, or layers stay local.

    Source: Li et al. (2021a). As there, v starts from the initial global model.
    """

    label = "Personalised model (Ditto)"
    when = "when data are highly non-IID"

    earlier_defaults = {"mu": 0.1}

    mu: float = Field(1.0, ge=0, le=100, description="strength of the regularisation towards the global model")

    def misfits(self, e):
        if not hasattr(e.local, "correct"):
            yield Problem(f"personalise = OwnModel adds a proximal term, but local = {e.local._title} accepts no "
                          "corrections", "set local to 'sgd'", "local")

    def _train_personal(self, world, local, start, end, cohort, mine, keys, stop):
        solver = local.model_copy(update={"correct": (Anchored(mu=self.mu),)})
        anchor = PartState({"0.anchor": start.expand(len(cohort), -1)})
        done = solver.train(world, mine.own["model"], cohort, anchor | mine.under("optimiser"), keys, None, stop)
        return self._learned(done.end, mine, done.own)

    def models(self, world, local, rows, cohort, mine, keys):
        return torch.where(mine.own["seen"] > 0, mine.own["model"], rows)

    def phrase(self):
        return ("each client also trained, and was evaluated with, a personalised model regularised towards the global "
                f"model with mu = {self.mu:g} (Ditto, Li et al., 2021a)")
