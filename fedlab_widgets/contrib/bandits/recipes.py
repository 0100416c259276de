"""Recipes for private linear bandits."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.evaluate.accuracy import Accuracy
from ...parts.partition.natural import Natural
from .lin_ucb import LinUCB
from .linear_bandit import LinearBandit
from .linear_statistics import LinearStatistics

enter = group("counting and choosing in private")

# With local.privacy "none" or "silo", or another local.epsilon, the same experiment makes the paper's comparison. At
# laptop scale; in the paper 100 silos of 10,000 users, 100 arms, dimension 10.
enter(
    "private-bandits", "Silos learn a linear contextual bandit together under differential privacy.",
    "Zhou and Chowdhury (2024)", label="Private LinUCB",
    differences=("Rewards are clipped. Noise follows the paper's formula at its delta of 0.1; the epsilon that this "
                 "noise provides is computed separately, at 1e-5, for the sums that the shuffler releases."),
    task=LinearBandit(silos=20, users=2500, arms=20, dimension=5), partition=Natural(), net=LinearStatistics(),
    local=LinUCB(batch=25, privacy="vector sum", epsilon=0.2, delta=0.1), aggregate=Mean(weights="uniform"), rounds=80,
    evaluate=Evaluation(every=4, readings=(Accuracy(),)),
)
