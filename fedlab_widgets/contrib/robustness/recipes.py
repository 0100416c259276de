"""Recipes for the Flag aggregator and RFFL."""

from ...experiments.recipes.book import group
from ...experiments.standard_settings import standard
from ...parts.aggregate.mean import Mean
from ...parts.attack.free_rider import FreeRider
from ...parts.distribute.own_models import OwnModels
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.quantity import Quantity
from ...parts.task.benchmarks.shipped import Digits
from .flag import Flag
from .reputation import Reputation

enter = group("robust to liars")

enter(
    "flag", "Averages the updates within the subspace that most of them share.",
    "Almasi et al. (2024)", label="Flag Aggregator",
    differences=("Updates are normalised, and the result has their median norm. The regulariser aggregate.pairwise is "
                 "off, as in the released code, which does not normalise its differences and weights them otherwise."),
    **standard("attacks", Flag()),
)

# Five honest clients of sizes 16 : 1, and one that sends noise for the others' work. clip as in the released code for
# MNIST; there 0.95 of the old reputation is kept, over 100 rounds.
enter(
    "rffl", "Rewards clients by reputation and excludes those whose reputation falls too low.",
    "Xu and Lyu (2021)", label="RFFL",
    differences=("Negative contributions count as zero, and rewards go to clients by ID; the released code mixes IDs "
                 "up when adversaries are present."),
    task=Digits(), partition=Quantity(clients=6, power=2.0, min_rows=20), net=MLP(hidden=(64,)),
    distribute=OwnModels(begin="common"), local=SGD(lr=0.1, epochs=2, batch=16),
    attack=FreeRider(malicious=(5,), size=1.0),
    aggregate=Reputation(then=Mean(weights="samples"), alpha=0.8, patience=10, clip=0.5, reward=True), rounds=40,
)
