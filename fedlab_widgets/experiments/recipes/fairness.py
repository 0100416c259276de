"""Mitigations of disparity between groups."""

from ...parts.fairness.fair_thresholds import FairThresholds
from ...parts.fairness.parity_penalty import ParityPenalty
from ...parts.fairness.reweigh import Reweigh
from ...parts.fairness.steer import Steer
from ...parts.fairness.worst_group import WorstGroup
from ..methods.named import FairFed, FedFB
from ..standard_settings import standard
from .book import group, named

enter = group("remedies against disparity")

enter(
    "parity-penalty", "Each client adds a penalty on its demographic parity difference to the loss.",
    "standard; see the note on experiment B of Hamman and Dutta (2024)", label="Demographic parity penalty",
    differences="The penalty is the squared parity gap; the authors' code uses another parity loss.",
    **standard("fairness", ParityPenalty(weight=2.0)),
)

enter(
    "reweighing", "Weights samples so that label and group appear independent.",
    "Kamiran and Calders (2012)", label="Reweighing",
    differences="The paper is not federated; here the weights come from counts that the clients share.",
    **standard("fairness", Reweigh()),
)

enter(
    **named(FairFed, "fairness"),
    label="FairFed",
    differences="None known, with reweighing as the local debiasing.",
)

enter(
    "pid-steered", "Penalises unique, redundant and masked disparity separately, using gradients collected before each "
                   "round.",
    "ours; the decomposition is that of Hamman and Dutta (2024)", label="PID-steered training",
    differences="Not a published algorithm: the paper defines the decomposition and does not optimise it.",
    **standard("fairness", Steer(unique=3.0, redundant=3.0, masked=3.0)),
)

enter(
    **named(FedFB, "fairness"),
    label="FedFB",
    differences="A group's weights add up to twice its own share, where the released code uses the first group's.",
)

enter(
    "fedminmax", "Minimax group fairness: raises the weight of the group with the highest loss.",
    "Papadaki et al. (2022)", label="FedMinMax",
    differences="Clients take several local steps per weight update.",
    **standard("fairness", WorstGroup()),
)

enter(
    "fair-thresholds", "Post-processing: chooses a decision threshold per group to reach demographic parity.",
    "Hardt et al. (2016)", label="Group thresholds",
    differences=("One deterministic threshold per group, chosen from clients' score histograms; the default "
                 "criterion is demographic parity, where the paper has equalised odds and equal opportunity."),
    **standard("fairness", FairThresholds()),
)
