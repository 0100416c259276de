"""Remedies against disparity between groups, most on two clients whose sexes are mixed unevenly (`pid-sex-skew`).

Those have the same training: 60 rounds of 50 steps, since slopes that are asked for once a round (`pid-steered`) hold
for some steps, not for epochs.
"""

from ...parts.fairness.fair_thresholds import FairThresholds
from ...parts.fairness.parity_penalty import ParityPenalty
from ...parts.fairness.reweigh import Reweigh
from ...parts.fairness.steer import Steer
from ...parts.fairness.worst_group import WorstGroup
from ...parts.local.sgd import SGD
from ...parts.partition.by_group import ByGroup
from ..methods.named import FairFed, FedFB
from .book import group, named

enter = group("remedies against disparity")

COMMON = {"partition": ByGroup(clients=2, skew=0.92), "local": SGD(lr=0.1, steps=50, batch=128), "rounds": 60}

enter(
    "parity-penalty", "Each client adds a penalty on its demographic parity difference to the loss.",
    "standard; see the note on experiment B of Hamman and Dutta (2024)", label="Demographic parity penalty",
    differences="The penalty is the squared parity gap; the authors' code uses another parity loss.",
    fairness=(ParityPenalty(weight=2.0),), **COMMON,
)

enter(
    "reweighing", "Weights samples so that label and group appear independent.",
    "Kamiran and Calders (2012)", label="Reweighing",
    differences="The paper is not federated; here the weights come from counts that the clients share.",
    fairness=(Reweigh(),), **COMMON,
)

enter(
    **named(FairFed),
    label="FairFed",
    differences="None known, with reweighing as the local debiasing.",
    **COMMON,
)

enter(
    "pid-steered", "Penalises unique, redundant and masked disparity separately, using gradients collected before each "
                   "round.",
    "ours; the decomposition is that of Hamman and Dutta (2024)", label="PID-steered training",
    differences="Not a published algorithm: the paper defines the decomposition and does not optimise it.",
    fairness=(Steer(unique=3.0, redundant=3.0, masked=3.0),), **COMMON,
)

enter(
    **named(FedFB),
    label="FedFB",
    differences="A group's weights add up to twice its own share, where the released code uses the first group's.",
    **COMMON,
)

enter(
    "fedminmax", "Minimax group fairness: raises the weight of the group with the highest loss.",
    "Papadaki et al. (2022)", label="FedMinMax",
    differences="Clients take several local steps per weight update.",
    fairness=(WorstGroup(),), **COMMON,
)

enter(
    "fair-thresholds", "Post-processing: chooses a decision threshold per group to reach demographic parity.",
    "Hardt et al. (2016)", label="Group thresholds",
    differences=("One deterministic threshold per group, chosen from clients' score histograms; the default "
                 "criterion is demographic parity, where the paper has equalised odds and equal opportunity."),
    fairness=(FairThresholds(),), **COMMON,
)
