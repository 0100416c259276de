"""Attacks by clients who lie; most are tried on the median."""

from ...parts.aggregate.median import Median
from ...parts.attack.alie import ALIE
from ...parts.attack.backdoor import Backdoor
from ...parts.attack.free_rider import FreeRider
from ...parts.attack.inner_product import InnerProduct
from ...parts.attack.mimic import Mimic
from ...parts.attack.min_max import MinMax, MinSum
from ...parts.attack.scaled import Scaled
from ...parts.local.sgd import SGD
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from .book import group

enter = group("attacks")

# Liars who stay among honest rows harm as far as these differ: with rows dealt out alike none of them shows.
UNLIKE = {"task": Digits(), "partition": Dirichlet(clients=10, alpha=0.3), "local": SGD(lr=0.1, epochs=2, batch=16)}

enter(
    "alie", "A fifth of the clients poison their updates within the spread of the honest ones, against the median.",
    "Baruch et al. (2019)", label="ALIE",
    differences=("Attackers see the true mean and deviation of the round instead of estimating them from their own "
                 "updates."),
    attack=ALIE(z=1.5), aggregate=Median(), **UNLIKE,
)

enter(
    "inner-product", "A fifth of the clients send the negated honest mean, against the median.",
    "Xie et al. (2019)",
    label="Inner product manipulation", differences="It is applied to model updates instead of gradients.",
    attack=InnerProduct(), aggregate=Median(), **UNLIKE,
)

MANIPULATING = "Shejwalkar and Houmansadr (2021)"
EXACT_SCALE = "The scale of the perturbation is solved exactly, not by halving steps."
enter(
    "min-max", "A fifth of the clients deviate as far as the two most distant honest updates, against the median.",
    MANIPULATING,
    label="Min-Max attack", differences=EXACT_SCALE,
    attack=MinMax(), aggregate=Median(), **UNLIKE,
)

enter(
    "min-sum", "A fifth of the clients deviate as far as the most distant honest update, against the median.",
    MANIPULATING,
    label="Min-Sum attack", differences=EXACT_SCALE,
    attack=MinSum(), aggregate=Median(), **UNLIKE,
)

enter(
    "mimic", "A fifth of the clients copy one honest update, against the median.",
    "Karimireddy et al. (2022)",
    label="Mimic attack", differences="The copied client is chosen anew in each round instead of once after a warm-up.",
    attack=Mimic(), aggregate=Median(), **UNLIKE,
)

enter(
    "boosting", "A fifth of the clients scale their updates tenfold, against the mean.",
    "Bhagoji et al. (2019)", label="Boosting attack",
    differences=("Only the explicit boosting, applied to an honest update: no targeted misclassification and no "
                 "stealth objective."),
    attack=Scaled(),
)

enter(
    "free-rider", "A fifth of the clients do not train and return the model unchanged.",
    "Fraboni et al. (2021)", label="Free-rider attack",
    differences="Disguising noise is set by the update's norm instead of a standard deviation.",
    attack=FreeRider(),
)

enter(
    "backdoor", "Malicious clients plant a trigger for a target label by model replacement.",
    "Bagdasaryan et al. (2020)", label="Backdoor attack",
    differences=("Model replacement with a fixed trigger pattern; no semantic backdoors and no constrain-and-scale "
                 "loss."),
    attack=Backdoor(),
)
