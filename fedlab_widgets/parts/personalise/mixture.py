import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from .base import KeepsModel


@part
class Mixture(KeepsModel):
    """Give each client an interpolation of a personal model and the global model (APFL).

    A client uses `alpha v + (1 - alpha) global` [P], or the global model if it has never participated. After local
    training has reached the weights `end`, the mixture `m = alpha v + (1 - alpha) end` is trained with alpha² times the
    learning rate, and `v = (m - (1 - alpha) end) / alpha`. With SGD this equals gradient steps on v; Adam, which
    normalises its steps, moves v at alpha times the learning rate. It doubles the training time and stores P values per
    client, and m's own momentum or moments if those are kept.

    Raises BadInput if alpha is outside [0.01, 1], the local training has no learning rate, or layers stay local.

    Source: Deng et al. (2020). Differs: there both models step alternately, whereas here v is trained after the
    client's copy of the global model; alpha is fixed, not learned; and clipping applies to the gradient at m.
    """

    label = "Model interpolation (APFL)"
    when = "when data are moderately non-IID"

    alpha: float = Field(0.5, ge=0.01, le=1, description="weight of the personal model in the mixture")

    def misfits(self, e):
        if not hasattr(e.local, "lr"):
            yield Problem(f"personalise = Mixture trains with a reduced learning rate, but local = {e.local._title} "
                          "has no learning rate", "set local to 'sgd'", "local")

    def _train_personal(self, world, local, start, end, cohort, mine, keys, stop):
        rest = (1 - self.alpha) * end
        solver = local.with_settings(lr=local.lr * self.alpha**2, correct=())
        done = solver.chunk_trainer(world, self.alpha * mine.own["model"] + rest, cohort,
                                    solver.init(world).of(cohort.ids) | mine.under("optimiser"), keys, None, stop)
        return self._learned((done.end - rest) / self.alpha, mine, done.own)

    def models(self, world, local, rows, cohort, mine, keys):
        mixed = self.alpha * mine.own["model"] + (1 - self.alpha) * rows
        return torch.where(mine.own["seen"] > 0, mixed, rows)

    def phrase(self):
        return (f"each client was evaluated with a mixture of a personal model, with weight {self.alpha:g}, and the "
                "global model (after APFL, Deng et al., 2020)")
