"""Recipes for federated rank learning."""

from ...experiments.recipes.book import group
from ...experiments.recipes.compositions import compose
from ...parts.aggregate.mean import Mean
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from ..robustness.reputation import Reputation
from .order import Order
from .rank_sgd import RankSGD
from .reverse_ranks import ReverseRanks
from .scores_by_rank import ScoresByRank
from .super_mask import SuperMask

enter = group("robust to liars")

enter(
    "frl", "Clients rank the weights of a fixed random model, so that each has only one vote.",
    "Mozaffari et al. (2023)", label="FRL",
    differences="One score serves for the mask and the ranking, and the learning rate is constant within a round.",
    task=Digits(), partition=Dirichlet(clients=20, alpha=1.0), net=SuperMask(of=MLP(hidden=(128, 128)), keep=0.5),
    distribute=Order(), local=RankSGD(schedule="linear", lr_end=0.135),   # 0.999^2000 is where the released code ends
    aggregate=Mean(weights="uniform"), server=ScoresByRank(),
)

compose("frl-reputation", "FRL in which clients that disagree with the vote lose weight and are excluded.", "frl",
        label="FRL + reputation",
        attack=ReverseRanks(malicious=0.3), aggregate=Reputation(then=Mean(weights="uniform"), alpha=0.5, patience=3))
