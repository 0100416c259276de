from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import never
from .base import Personalise, needs_model_of_all


@part
class FineTune(Personalise):
    """Fine-tune the global model on each client's own samples before it is evaluated.

    At every evaluation, each evaluation client trains the global model [P] for `epochs` epochs with the experiment's
    local optimiser, without corrections or stragglers and at `scale` times its initial learning rate. Nothing is
    stored, and federated training is unaffected.

    Raises BadInput if the local training has no epochs or learning rate, if layers stay local, or with a fairness
    method that needs a message from the server.

    Source: standard; e.g. Yu et al. (2020).
    """

    label = "Local fine-tuning"
    when = "as the first baseline: it adds no cost to training"
    phase_epochs = ("epochs",)

    epochs: int = Field(1, ge=1, le=100, description="fine-tuning epochs")
    scale: float = Field(1.0, gt=0, le=100, description="learning rate, as a multiple of that of local training")

    def misfits(self, e):
        if not (hasattr(e.local, "lr") and hasattr(e.local, "epochs")):
            yield Problem("personalise = FineTune needs local training with epochs and a learning rate, which local "
                          f"= {e.local._title} lacks", "set local to 'sgd'", "local")

    def problems_with_data(self, plan):
        yield from needs_model_of_all(self, plan)
        for f in plan.experiment.fairness:
            if f.tells(plan.world):
                yield Problem(f"personalise = FineTune trains without contacting the server, but fairness = {f._title} "
                              "needs a server message in every round",
                              "remove one of them, or set personalise to own_model", "fairness")

    def models(self, world, local, rows, cohort, mine, keys):
        # Not by the schedule of the rounds: after the last one its steps may be of no length.
        solver = local.with_settings(schedule="constant", correct=(), steps=None, lr=local.lr * self.scale,
                                     epochs=self.epochs, stragglers=0.0)
        return solver.chunk_trainer(world, rows.expand(len(cohort), -1), cohort, solver.init(world).of(cohort.ids),
                                    keys, None, never).end

    def phrase(self):
        return (f"each client was evaluated with the global model after {self.epochs:,} "
                f"epoch{'s' * (self.epochs != 1)} of fine-tuning on its own samples")
