"""One-click starts: experiments that each make one point in seconds."""

from __future__ import annotations

from dataclasses import dataclass

from ...experiments.experiment import Experiment
from ...parts.aggregate.mean import Mean
from ...parts.attack.sign_flip import SignFlip
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.by_feature import ByFeature
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.privatise.gaussian import Gaussian
from ...parts.probe.gradient_inversion import GradientInversion
from ...parts.schedule.lockstep import Lockstep
from ...parts.schedule.samplers import Poisson
from ...parts.task.points import Points
from ...parts.task.shipped import Digits


@dataclass(frozen=True)
class QuickStart:
    title: str
    point: str
    experiment: Experiment


STARTS = (
    QuickStart("Watch it learn",
               "Six clients each see one strip of the plane. Each pulls the border towards its own points, and the "
               "server averages them.",
               Experiment(name="watch-it-learn", task=Points(), partition=ByFeature(clients=6),
                          net=MLP(hidden=(64, 64)), local=SGD(epochs=5, batch=16, momentum=0.8))),
    QuickStart("Who is treated worse?",
               "Clients hold mostly women or mostly men, and the model was never told anybody's sex. Read the second "
               "answer.",
               Experiment(name="who-is-treated-differently")),
    QuickStart("What if clients disagree?",
               "Eight clients hold different digits. The average looks good; the second answer says who is served "
               "badly.",
               Experiment(name="clients-that-disagree", task=Digits(), partition=Dirichlet(clients=8, alpha=0.05),
                          local=SGD(lr=0.1, batch=32, epochs=5), rounds=5)),
    QuickStart("What does one liar do?",
               "One of ten clients sends the opposite of what it learned, ten times as strong. Does a median help? "
               "(More, Server)",
               Experiment(name="a-liar-among-us", task=Digits(), partition=IID(clients=10),
                          attack=SignFlip(liars=0.1, scale=10.0))),
    QuickStart("What does privacy cost?",
               "Fifty clients share what they learn at epsilon 3. What does the model know without? (More, Privacy: "
               "none)",
               Experiment(name="privacy-costs", task=Digits(), partition=IID(clients=50),
                          schedule=Lockstep(sampler=Poisson(q=0.5)), local=SGD(epochs=2, batch=16),
                          privatise=Gaussian(clip=0.5, epsilon=3.0),
                          aggregate=Mean(weights="uniform", denominator="expected"))),
    QuickStart("What does the server see?",
               "No client sends pictures. Yet the server draws one back from what a client learned. Tick a defence.",
               Experiment(name="what-the-server-sees", task=Digits(), partition=IID(clients=8),
                          local=SGD(steps=1, batch=1), probe=GradientInversion())),
)
