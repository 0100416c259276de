"""One standard setting for each problem of federated learning. Leaderboards, recipes and scenarios share them.

They have few rounds and small models, so that a run takes seconds. None reproduces a paper's setting.
"""

from typing import Any

from ..core.spec.auto import as_written
from ..parts.aggregate.mean import Mean
from ..parts.attack.sign_flip import SignFlip
from ..parts.local.sgd import SGD
from ..parts.net.logistic import Logistic
from ..parts.partition.dirichlet import Dirichlet
from ..parts.partition.iid import IID
from ..parts.partition.permuted_labels import PermutedLabels
from ..parts.partition.shards import Shards
from ..parts.privatise.gaussian import CentralDP
from ..parts.schedule.lockstep import Synchronous
from ..parts.schedule.samplers import PoissonSampler, UniformSampler
from ..parts.task.benchmarks.shipped import MNIST, Digits
from .experiment import Evaluation, Experiment

_SILOS = Experiment(task=MNIST(), partition=Dirichlet(clients=10, alpha=0.5), local=SGD(steps=5))

SETTINGS = {
    "skew": Experiment(task=MNIST(), partition=Shards(clients=100), schedule=Synchronous(sampler=UniformSampler(m=10)),
                       rounds=50),
    "personalisation": Experiment(task=MNIST(), partition=Dirichlet(clients=100, alpha=0.3, min_rows=20),
                                  schedule=Synchronous(sampler=UniformSampler(m=10)), rounds=50,
                                  evaluate=Evaluation(every=5)),   # a hundred models take longer to score than to train
    "concept-shift": Experiment(task=Digits(), partition=PermutedLabels(of=IID(clients=20), groups=4),
                                local=SGD(epochs=1, batch=10), schedule=Synchronous(sampler=UniformSampler(m=5)),
                                rounds=40),
    "attacks": _SILOS.changed(attack=SignFlip()),
    "bytes": _SILOS,
    "privacy": Experiment(task=MNIST(), partition=IID(clients=1000), net=Logistic(), privatise=CentralDP(epsilon=2),
                          schedule=Synchronous(sampler=PoissonSampler(q=0.1)), rounds=20,
                          aggregate=Mean(weights="uniform", denominator="expected")),
    "fairness": Experiment(local=SGD(steps=10, batch=128)),
}


def standard(problem: str, method: Any = None, **changes: Any) -> dict[str, Any]:
    """The arguments of `enter` for a recipe that puts a method, or else FedAvg, on a problem's setting."""
    experiment = SETTINGS[problem].changed(**changes)
    if method is not None:
        experiment = experiment.changed(method=method)
    return {slot: value for slot, value in as_written(experiment).items() if slot != "name"} | {"problem": problem}
