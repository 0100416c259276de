"""Methods whose parts use only the public extension API; each joins its group of the menu."""

from typing import Any

from ...parts.correct.prototypes import Prototypes
from ...parts.correct.sharpness_aware import SharpnessAware
from ...parts.distribute.keep_layers import KeepLayers
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.server.extrapolation import Extrapolation
from ...parts.task.benchmarks.shipped import Digits
from .book import enter

NON_IID: dict[str, Any] = {"task": Digits(), "net": MLP(hidden=(64,)),
                           "partition": Dirichlet(clients=20, alpha=0.1, min_rows=10)}

enter(
    "fedsam", "Clients train with sharpness-aware minimisation, which seeks flat minima. Each step takes two "
              "gradients.",
    "Caldarola et al., Improving Generalization in Federated Learning by Seeking Flat Minima, ECCV 2022 (arXiv "
    "2203.11834)",
    label="FedSAM", tag="clients that differ",
    differences="Without the adaptive variant (ASAM) and without weight averaging on the server (SWA).",
    local=SGD(lr=0.1, epochs=2, batch=16, correct=(SharpnessAware(rho=0.05),)), **NON_IID,
)

enter(
    "fedexp", "The server raises its learning rate in rounds where the client updates disagree.",
    "Jhunjhunwala et al., FedExP: Speeding Up Federated Averaging via Extrapolation, ICLR 2023 (arXiv 2301.09604)",
    label="FedExP", tag="server optimisers",
    differences="The last model is evaluated, not the mean of the last two. The authors' code multiplies eps by the "
    "cohort size and decays it.",
    local=SGD(lr=0.1, epochs=2, batch=16), server=Extrapolation(), **NON_IID,
)

enter(
    "fedproto", "Clients keep their own models and exchange only the mean features of each class.",
    "Tan et al., FedProto: Federated Prototype Learning across Heterogeneous Clients, AAAI 2022",
    label="FedProto", tag="models of their own",
    differences="Prototypes are computed after the last epoch, not during it. All clients have one architecture, and "
    "predict with their last layer instead of the nearest prototype.",
    local=SGD(lr=0.1, epochs=2, batch=16, correct=(Prototypes(mu=1.0),)), distribute=KeepLayers(), **NON_IID,
)
