"""Language models trained by a few well-connected workers that seldom synchronise: six novels, a worker each.

Where we differ from the papers: there 8 workers learn from C4 with 500 inner steps between two synchronisations, and a
model of a billion weights from Dolma with 100; here a transformer of 31 thousand learns Austen's characters, with 30.
Step sizes are constant, and what streaming workers download is not in 4 bits. All three recipes take 300 steps.
"""

from ...parts.aggregate.mean import Mean
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.writing import Writing
from ...parts.local.adamw import AdamW
from ...parts.local.sgd import SGD
from ...parts.net.transformer import CharTransformer
from ...parts.partition.by_group import ByGroup
from ...parts.server.adaptive import Adaptive
from ...parts.server.momentum import ServerMomentum
from ...parts.task.benchmarks.austen import Austen
from ..experiment import Evaluation
from .book import group

enter = group("workers that seldom meet")

NOVELS = {"task": Austen(), "net": CharTransformer(), "partition": ByGroup(clients=6, skew=1.0),
          "aggregate": Mean(weights="uniform")}
OUTER = {"server": ServerMomentum(lr=0.7, beta=0.9, nesterov=True)}
READINGS = (Accuracy(), Writing())

# A step a round: Adam at the server on the mean gradient, without decay and bias correction. With beta2 = 0.99 its
# first step is as long as AdamW's, the next are up to 2.2 times as long ((1 - 0.9^t) / sqrt(1 - 0.99^t), largest at t
# = 13), the 100th is 1.26 times and the 300th 1.03 times as long.
enter(
    "data-parallel", "Baseline that averages the workers' gradients at every step.",
    "Goyal et al. (2017)", label="Data-parallel training", defines="local.steps",
    differences="Adam at the server, without the paper's learning-rate scaling and warm-up.",
    **NOVELS, local=SGD(lr=1.0, steps=1, batch=16), server=Adaptive(lr=3e-3, beta2=0.99, tau=1e-8),
    evaluate=Evaluation(every=60, clients=2, readings=READINGS), rounds=300,
)

enter(
    "diloco", "Workers take 30 AdamW steps between synchronisations with outer momentum: a thirtieth of the bytes.",
    "Douillard et al. (2023)",
    label="DiLoCo", differences="30 inner steps at a constant learning rate instead of 500 with a schedule.",
    **NOVELS, **OUTER, local=AdamW(lr=3e-3, steps=30, batch=16, keep=True),
    evaluate=Evaluation(every=2, clients=2, readings=READINGS), rounds=10,
)
