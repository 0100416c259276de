"""Methods that give each client a personalised model."""

from collections.abc import Callable
from typing import Any

from ...core.spec.scenario import Scenario
from ...parts.aggregate.mean import Mean
from ...parts.local.sgd import SGD
from ...parts.net.cnn import CNN
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.domains import Domains
from ...parts.partition.iid import IID
from ...parts.personalise.fine_tune import FineTune
from ...parts.shared_scenarios import DIGITS
from ...parts.task.benchmarks.shipped import Digits
from ..methods.named import APFL, Ditto, FedBN, FedPer, FedRep
from ..standard_settings import standard
from .book import SAME, group, named

enter: Callable[..., Any] = group("models of their own")

# For the methods whose point the standard setting lacks, such as shifted features.
COMMON: dict[str, Any] = {
    "task": Digits(), "net": MLP(hidden=(64,)), "partition": Dirichlet(clients=20, alpha=0.1, min_rows=10),
    "local": SGD(lr=0.1, epochs=2, batch=16), "aggregate": Mean(weights="samples")}

enter(
    **named(FedPer, "personalisation"),
    label="FedPer", differences=SAME,
)

enter(
    **named(FedRep, "personalisation"),
    label="FedRep", differences="The representation is trained for an epoch instead of one gradient step.",
)

# Local normalisation can undo a shift of appearance, such as inversion or blur. It cannot undo a rotation.
enter(
    **named(FedBN),
    label="FedBN", differences=SAME,
    **COMMON | {"net": CNN(hidden=32, batch_norm=True), "partition": Domains(of=IID(clients=10))},
)

enter(
    **named(Ditto, "personalisation"),
    label="Ditto", differences=SAME,
    scenario=Scenario(
        "Two groups of clients label the same digits differently, so no global model suits both. Compare the accuracy "
        "on the clients' own data.",
        "FedAvg", expect={"mean_client": "higher"},
        shared=DIGITS | {"partition": "fl.permuted_labels", "local.epochs": 2, "local.batch": 16, "local.lr": 0.3}),
)

enter(
    **named(APFL, "personalisation"),
    label="APFL",
    differences=("The mixing weight is fixed, and the personal model is trained after the global one instead of in "
                 "turn."),
)

enter(
    "fine-tuning", "Each client fine-tunes the global model on its own data before using it.",
    "standard; e.g. Yu et al. (2020)", label="Local fine-tuning",
    differences="Plain fine-tuning only, without the paper's other kinds of local adaptation.",
    **standard("personalisation", FineTune(epochs=2)),
)
