"""Methods that end in a model of each client's own, or of each cluster's; clients hold different mixes of digits, or
turned ones.
"""

from collections.abc import Callable
from typing import Any

from ...core.spec.scenario import Scenario
from ...parts.aggregate.mean import Mean
from ...parts.local.sgd import SGD
from ...parts.net.cnn import CNN
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.partition.rotated import Rotated
from ...parts.personalise.fine_tune import FineTune
from ...parts.shared_scenarios import DIGITS
from ...parts.task.benchmarks.shipped import Digits
from ..methods.named import APFL, Ditto, FedBN, FedPer, FedRep
from .book import SAME, group, named

enter: Callable[..., Any] = group("models of their own")

COMMON: dict[str, Any] = {
    "task": Digits(), "net": MLP(hidden=(64,)), "partition": Dirichlet(clients=20, alpha=0.1, min_rows=10),
    "local": SGD(lr=0.1, epochs=2, batch=16), "aggregate": Mean(weights="samples")}

enter(
    **named(FedPer),
    label="FedPer", differences=SAME,
    **COMMON,
)

enter(
    **named(FedRep),
    label="FedRep", differences="The representation is trained for an epoch instead of one gradient step.",
    **COMMON | {"local": SGD(lr=0.1, epochs=1, batch=16)},
)

# GroupNorm for the paper's BatchNorm: what stays at home here scales and shifts each channel; running statistics, which
# no net here has, cannot. Layers 1 and 5 are the norms.
enter(
    **named(FedBN),
    label="FedBN", differences=SAME,
    **COMMON | {"net": CNN(hidden=32, batch_norm=True), "partition": Rotated(turns=4, of=IID(clients=8))},
)

enter(
    **named(Ditto),
    label="Ditto", differences=SAME,
    **COMMON,
    scenario=Scenario(
        "Two groups of clients label the same digits differently, so no global model suits both. Compare the accuracy "
        "on the clients' own data.",
        "FedAvg", expect={"mean_client": "higher"},
        shared=DIGITS | {"partition": "fl.permuted_labels", "local.epochs": 2, "local.batch": 16, "local.lr": 0.3}),
)

enter(
    **named(APFL),
    label="APFL",
    differences=("The mixing weight is fixed, and the personal model is trained after the global one instead of in "
                 "turn."),
    **COMMON,
)

enter(
    "fine-tuning", "Each client fine-tunes the global model on its own data before using it.",
    "standard; e.g. Yu et al. (2020)", label="Local fine-tuning",
    differences="Plain fine-tuning only, without the paper's other kinds of local adaptation.",
    personalise=FineTune(epochs=2), **COMMON,
)
