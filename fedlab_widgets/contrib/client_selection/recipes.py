"""Recipes for fair client selection."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.gaps import Gaps
from ...parts.local.sgd import SGD
from ...parts.net.logistic import Logistic
from ...parts.partition.by_group import ByGroup
from ...parts.partition.natural import Natural
from ...parts.task.benchmarks.synthetic import TwoGaussians
from ...parts.task.benchmarks.unequal_groups import UnequalGroups
from .adaptive_sampling import AdaptiveSampling
from .election import Election

enter = group("remedies against disparity")

# Nearly all rows of a group have the same label, so that a model made without its clients does not know that label.
enter(
    "multiwinner", "Clients elect the participants, and quotas protect a group that voters underrate.",
    "Boehmer et al. (2023)", label="Multiwinner client selection",
    differences=("The paper selects items from biased rankings; that clients rank each other by speed is ours. Its "
                 "smoothness measure, and its tool for the number of rankings that a rule needs, are in the gallery."),
    task=TwoGaussians(), net=Logistic(), partition=ByGroup(clients=20), schedule=Election(size=6),
    local=SGD(lr=0.1, steps=10, batch=32), evaluate=Evaluation(readings=(Accuracy(), Gaps())), rounds=20,
)

# The paper collects rows for a polygenic risk score; a place in a round stands for a row here. Ten places a round spend
# the budget of 300 in the 30 rounds of the run.
enter(
    "equitable-sampling", "Samples the next clients from the group with the worst learning curve.",
    "Cai et al. (2022)", label="Equitable sampling",
    differences=("The paper collects samples; here a place in a round stands for one. The learning curve's form and "
                 "the budget plan are ours."),
    task=UnequalGroups(), net=Logistic(), partition=Natural(), schedule=AdaptiveSampling(size=10, budget=300.0),
    local=SGD(lr=0.1, steps=5, batch=8), rounds=30,
)
