"""Attacks by clients who lie; most are tried on the median."""

from ...parts.aggregate.krum import Krum
from ...parts.aggregate.median import Median
from ...parts.attack.alie import ALIE
from ...parts.attack.backdoor import Backdoor
from ...parts.attack.free_rider import FreeRider
from ...parts.attack.inner_product import InnerProduct
from ...parts.attack.mimic import Mimic
from ...parts.attack.min_max import MinMax, MinSum
from ...parts.attack.scaled import Scaled
from ..standard_settings import standard
from .book import group

enter = group("attacks")

enter(
    "alie", "A fifth of the clients poison their updates within the spread of the honest ones, against the median.",
    "Baruch et al. (2019)", label="ALIE",
    differences=("Attackers see the true mean and deviation of the round instead of estimating them from their own "
                 "updates."),
    **standard("attacks", Median(), attack=ALIE(z=1.5)),
)

enter(
    "inner-product", "A fifth of the clients send the negated honest mean, against the median.",
    "Xie et al. (2019)",
    label="Inner product manipulation", differences="It is applied to model updates instead of gradients.",
    **standard("attacks", Median(), attack=InnerProduct()),
)

# These two are built to pass a defence that compares distances. The median sees only their direction, which is ALIE's.
MULTI_KRUM = Krum(f=2, select=6)
MANIPULATING = "Shejwalkar and Houmansadr (2021)"
EXACT_SCALE = "The scale of the perturbation is solved exactly, not by halving steps."
enter(
    "min-max", "A fifth of the clients deviate as far as the two most distant honest updates, against Multi-Krum.",
    MANIPULATING,
    label="Min-Max attack", differences=EXACT_SCALE,
    **standard("attacks", MULTI_KRUM, attack=MinMax()),
)

enter(
    "min-sum", "A fifth of the clients deviate as far as the most distant honest update, against Multi-Krum.",
    MANIPULATING,
    label="Min-Sum attack", differences=EXACT_SCALE,
    **standard("attacks", MULTI_KRUM, attack=MinSum()),
)

enter(
    "mimic", "A fifth of the clients copy one honest update, against the median.",
    "Karimireddy et al. (2022)",
    label="Mimic attack", differences="The copied client is chosen anew in each round instead of once after a warm-up.",
    **standard("attacks", Median(), attack=Mimic()),
)

enter(
    "boosting", "A fifth of the clients scale their updates tenfold, against the mean.",
    "Bhagoji et al. (2019)", label="Boosting attack",
    differences=("Only the explicit boosting, applied to an honest update: no targeted misclassification and no "
                 "stealth objective."),
    **standard("attacks", attack=Scaled()),
)

enter(
    "free-rider", "A fifth of the clients do not train and return the model unchanged.",
    "Fraboni et al. (2021)", label="Free-rider attack",
    differences="Disguising noise is set by the update's norm instead of a standard deviation.",
    **standard("attacks", attack=FreeRider()),
)

enter(
    "backdoor", "Malicious clients plant a trigger for a target label by model replacement.",
    "Bagdasaryan et al. (2020)", label="Backdoor attack",
    differences=("Model replacement with a fixed trigger pattern; no semantic backdoors and no constrain-and-scale "
                 "loss."),
    **standard("attacks", attack=Backdoor()),
)
