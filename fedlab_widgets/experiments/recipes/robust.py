"""Aggregation that withstands clients who lie."""

from ...parts.aggregate.bulyan import Bulyan
from ...parts.aggregate.centred_clipping import CentredClipping
from ...parts.aggregate.fltrust import FLTrust
from ...parts.aggregate.fools_gold import FoolsGold
from ...parts.aggregate.geometric_median import GeometricMedian
from ...parts.aggregate.krum import Krum
from ...parts.aggregate.majority_sign import MajoritySign
from ...parts.aggregate.norm_clipping import NormClipping
from ...parts.aggregate.trimmed_mean import TrimmedMean
from ...parts.attack.sybils import Sybils
from ...parts.local.sgd import SGD
from ...parts.partition.iid import IID
from ..standard_settings import standard
from .book import group

enter = group("robust to liars")

ON_UPDATES = "It is applied to model updates instead of gradients."
enter(
    "krum", "Keeps the one update closest to its neighbours. Tolerates two Byzantine clients of ten.",
    "Blanchard et al. (2017)", label="Krum", differences=ON_UPDATES,
    **standard("attacks", Krum(f=2)),
)

enter(
    "multi-krum", "Averages the updates closest to their neighbours. Tolerates two Byzantine clients of ten.",
    "Blanchard et al. (2017)", label="Multi-Krum", differences=ON_UPDATES,
    **standard("attacks", Krum(f=2, select=6)),
)

enter(
    "trimmed-mean", "Averages each coordinate without its extremes. Tolerates two Byzantine clients of ten.",
    "Yin et al. (2018)", label="Trimmed mean",
    differences="It trims a number of updates instead of a fraction, and is applied to model updates.",
    **standard("attacks", TrimmedMean(f=2)),
)

enter(
    "geometric-median", "The point with the smallest sum of distances to all updates. Tolerates a Byzantine minority.",
    "Pillutla et al. (2022)", label="Geometric median (RFA)",
    differences="It runs more Weiszfeld iterations than the paper's three or four, without secure aggregation.",
    **standard("attacks", GeometricMedian()),
)

enter(
    "bulyan", "Repeated Krum followed by a trimmed mean. Tolerates four Byzantine clients of twenty.",
    "El Mhamdi et al. (2018)", label="Bulyan", differences=ON_UPDATES,
    **standard("attacks", Bulyan(f=4), **{"partition.clients": 20}),   # it needs 4 f + 3 clients
)

enter(
    "centred-clipping", "Clips the updates around the previous aggregate, then averages them.",
    "Karimireddy et al. (2021)", label="Centered clipping", differences="Clients send model updates, not momenta.",
    **standard("attacks", CentredClipping()),
)

enter(
    "norm-clipping", "Clips updates to the median norm before averaging, against scaled poisoning attacks.",
    "Sun et al. (2019)",
    label="Norm clipping", differences="The default bound is the median norm, and the paper's added noise is left out.",
    **standard("attacks", NormClipping()),
)

enter(
    "foolsgold", "Lowers the weight of clients with similar update histories, against Sybil attacks.",
    "Fung et al. (2020)", label="FoolsGold",
    differences="Coordinates are not weighted by importance, and updates are averaged instead of summed.",
    **standard("attacks", FoolsGold(), attack=Sybils(malicious=0.5)),
)

enter(
    "fltrust", "Weights updates by their agreement with a trusted client, even under a malicious majority.",
    "Cao et al. (2021)", label="FLTrust", differences="One trusted client stands in for the server's root dataset.",
    # The trusted client must be honest, and have samples like all others.
    **standard("attacks", FLTrust(trusted=0), partition=IID(clients=10), **{"attack.malicious": (1, 2)}),
)

enter(
    "signsgd-majority", "Clients send gradient signs and the majority decides. Tolerates a Byzantine minority.",
    "Bernstein et al. (2019)", label="signSGD with majority vote", defines="local.steps",
    differences="The server takes the signs, so updates are transmitted and counted in full unless a codec is set.",
    **standard("attacks", MajoritySign(step=0.01), local=SGD(steps=1, batch=512)),
)
