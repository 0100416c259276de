"""The Examples menu: experiments that each make one point in seconds, against a baseline of their own."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from ....experiments.experiment import Experiment
from ....parts.aggregate.mean import Mean
from ....parts.attack.sign_flip import SignFlip
from ....parts.local.sgd import SGD
from ....parts.net.mlp import MLP
from ....parts.partition.by_feature import ByFeature
from ....parts.partition.dirichlet import Dirichlet
from ....parts.partition.iid import IID
from ....parts.privatise.gaussian import CentralDP
from ....parts.probe.gradient_inversion import GradientInversion
from ....parts.schedule.lockstep import Synchronous
from ....parts.schedule.samplers import PoissonSampler
from ....parts.task.benchmarks.points import Points
from ....parts.task.benchmarks.shipped import Digits

if TYPE_CHECKING:
    from ....experiments.demonstrations.results import Result


@dataclass(frozen=True)
class QuickStart:
    title: str
    point: str
    baseline: str   # a key of `baselines.BASELINES`
    experiment: Experiment
    reference: Experiment | None = None   # a baseline with settings of its own; `baseline` is then its label
    is_claim: bool = False   # whether `point` may be false
    result: Result | None = None   # what was measured for these two experiments
    setting: str = ""   # what the reader must know of it
    axis: str = "rounds"   # the horizontal axis on which they are fairly compared
    metric: str = ""   # the one that `point` is about

    def describes(self, e: Experiment) -> bool:
        """Whether `point` is still about an experiment. An example invites changes; a demonstration does not."""
        if self.reference is not None:
            return e == self.experiment
        return (e.name, e.task) == (self.experiment.name, self.experiment.task)

    def code(self) -> str:
        """A cell that trains a demonstration and its reference, and compares them."""
        from ....experiments.python_code import as_python, expression, on_one_line, one_namespace

        with one_namespace():
            lines = [as_python(self.experiment), on_one_line(f"# {self.baseline}"),
                     f"baseline = {expression(self.reference)}", "fl.difference(fl.run(baseline), run)", ""]
        return "\n".join(lines)


STARTS = (
    QuickStart("Watch it learn",
               "Six clients each see one strip of the plane. Each pulls the decision boundary towards its own points, "
               "and the server averages the models.", "iid",
               Experiment(name="watch-it-learn", task=Points(), partition=ByFeature(clients=6),
                          net=MLP(hidden=(64, 64)), local=SGD(epochs=5, batch=16, momentum=0.8))),
    QuickStart("Who is treated worse?",
               "Clients hold mostly women or mostly men, and sex is withheld from the model. The gap is redundant "
               "disparity here, and unique disparity with IID clients.", "iid",
               Experiment(name="who-is-treated-differently")),
    QuickStart("What if clients are non-IID?",
               "Eight clients hold different digits. The average hides how badly the worst client is served.", "iid",
               Experiment(name="clients-that-disagree", task=Digits(), partition=Dirichlet(clients=8, alpha=0.05),
                          local=SGD(lr=0.1, batch=32, epochs=5), rounds=5)),
    QuickStart("What does one attacker do?",
               "One of ten clients sends its update reversed and ten times as large. Does the median help as "
               "aggregator?", "no attack",
               Experiment(name="a-liar-among-us", task=Digits(), partition=IID(clients=10),
                          attack=SignFlip(malicious=0.1, scale=10.0))),
    QuickStart("What does privacy cost?",
               "Fifty clients train with client-level differential privacy at ε = 3. Try a larger ε.", "no privacy",
               Experiment(name="privacy-costs", task=Digits(), partition=IID(clients=50),
                          schedule=Synchronous(sampler=PoissonSampler(q=0.5)), local=SGD(epochs=2, batch=16),
                          privatise=CentralDP(clip=0.5, epsilon=3.0),
                          aggregate=Mean(weights="uniform", denominator="expected"))),
    QuickStart("What does the server see?",
               "No client sends images, yet the server reconstructs them from the updates. Tick a defence.", "fedavg",
               Experiment(name="what-the-server-sees", task=Digits(), partition=IID(clients=8),
                          local=SGD(steps=1, batch=1), probe=GradientInversion())),
)
