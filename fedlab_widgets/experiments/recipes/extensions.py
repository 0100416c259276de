"""Methods whose parts use only the public extension API; each joins its group of the menu."""

from typing import Any

from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from ..methods.named import FedExP, FedProto, FedSAM
from .book import enter_built_in, named

NON_IID: dict[str, Any] = {"task": Digits(), "net": MLP(hidden=(64,)),
                           "partition": Dirichlet(clients=20, alpha=0.1, min_rows=10)}

enter_built_in(
    **named(FedSAM),
    label="FedSAM", tag="clients that differ",
    differences="Without the adaptive variant (ASAM) and without weight averaging on the server (SWA).",
    local=SGD(lr=0.1, epochs=2, batch=16), **NON_IID,
)

enter_built_in(
    **named(FedExP),
    label="FedExP", tag="server optimisers",
    differences="The last model is evaluated, not the mean of the last two. The authors' code multiplies eps by the "
    "cohort size and decays it.",
    local=SGD(lr=0.1, epochs=2, batch=16), **NON_IID,
)

enter_built_in(
    **named(FedProto),
    label="FedProto", tag="models of their own",
    differences="Prototypes are computed after the last epoch, not during it. Clients "
    "predict with their last layer instead of the nearest prototype.",
    local=SGD(lr=0.1, epochs=2, batch=16), **NON_IID,
)
