"""Recipes for FED-PUB, FedCAC and FedIns."""

from typing import Any

from ...experiments.recipes.book import group
from ...experiments.recipes.compositions import compose
from ...experiments.recipes.personalisation import COMMON
from ...parts.aggregate.mean import Mean
from ...parts.distribute.own_models import OwnModels
from ...parts.distribute.own_models_keep_layers import OwnModelsKeepLayers
from ...parts.encode.top_k import TopK
from ...parts.local.sgd import SGD
from ...parts.net.gcn import GCN
from ...parts.net.mlp import MLP
from ...parts.net.warm_start import WarmStart
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.distorted import Distorted
from ...parts.partition.iid import IID
from ...parts.partition.natural import Natural
from ...parts.partition.permuted_labels import PermutedLabels
from ...parts.task.benchmarks.counties import Counties
from ...parts.task.benchmarks.opposed_communities import OpposedCommunities
from ...parts.task.benchmarks.shipped import MNIST, Digits
from .adapter_pool import AdapterPool
from .collaborators import Collaborators
from .critical import Critical
from .functional_similarity import FunctionalSimilarity
from .soft_mask import SoftMask

enter = group("models of their own")

# Graphs of two kinds, in which features mean different labels. Each client's masks stay local. They have no L1
# penalty: Adam would scale its small gradient up to a full step, and erase them.
FED_PUB = "Baek et al. (2023)"
SUBGRAPHS: dict[str, Any] = {
    "partition": Natural(), "distribute": OwnModelsKeepLayers(layers=("mask.*",)), "rounds": 20,
    "local": SGD(lr=0.1, epochs=3, batch=16)}
LEFT_OUT = ("The proximal term and the L1 penalty are left out, since neither has a gradient in the released code. So "
            "nothing makes the masks sparse. The server computes the similarity without the local masks.")
enter(
    "fed-pub", "Personalised subgraph learning: each client averages the models whose outputs resemble its own.",
    FED_PUB, label="FED-PUB",
    differences=f"{LEFT_OUT} The model is an MLP on propagated features of synthetic graphs; fed-pub-gcn has a GCN.",
    task=OpposedCommunities(), net=SoftMask(of=MLP(hidden=(32,))), aggregate=FunctionalSimilarity(), **SUBGRAPHS,
)
enter(
    "fed-pub-gcn", "FED-PUB with a graph convolutional network, on the graph of US counties with one state per client.",
    FED_PUB, label="FED-PUB (GCN)", differences=LEFT_OUT,
    task=Counties(), net=SoftMask(of=GCN()), aggregate=FunctionalSimilarity(tau=3), **SUBGRAPHS,
)

# Digits that two hidden groups name differently: the aggregator of FED-PUB, without graphs and masks.
enter(
    "functional-similarity", "Each client averages the models whose outputs on random inputs resemble its own.",
    f"after {FED_PUB}",
    label="Functional similarity",
    differences="Only the paper's aggregation rule, on predictions for random inputs; no graphs and no masks.",
    distribute=OwnModels(), rounds=20,
    **COMMON | {"partition": PermutedLabels(groups=2, of=IID(clients=16)), "aggregate": FunctionalSimilarity()},
)

# Digits, clients in pairs that hold the same mix.
enter(
    "fedcac", "Averages each client's critical parameters with similar clients, and the others with all.",
    "Wu et al. (2023b)", label="FedCAC",
    differences="Collaborators are chosen among the round's participants, where the released code needs all clients.",
    task=Digits(), net=MLP(hidden=(64,)), partition=Dirichlet(clients=10, alpha=0.1, min_rows=40, alike=2),
    distribute=OwnModels(), local=SGD(lr=0.1, momentum=0.9, epochs=5, batch=20, correct=(Critical(tau=0.5),)),
    aggregate=Collaborators(beta=20), rounds=30,
)

# MNIST, each client with upright, turned and inverted digits; 1,000 public ones trained the net that is frozen.
enter(
    "fedins", "Instance-adaptive inference: each sample selects a few adapters on a frozen model.",
    "Feng et al. (2023)", label="FedIns", defines="net",
    differences="Chosen adapters are weighted by similarity, and keys do not learn through the paper's pull term.",
    task=MNIST(), partition=Distorted(kinds=3, of=IID(clients=4)),
    net=AdapterPool(of=WarmStart(of=MLP(hidden=(128,)), rows=1000, steps=300), entries=16, chosen=3),
    local=SGD(lr=2.0, steps=30, batch=64), aggregate=Mean(weights="uniform"), rounds=20,
)

compose("fedcac-top-k", "FedCAC with updates sparsified to a tenth.", "fedcac",
        label="FedCAC + top-k", encode=TopK(fraction=0.1))
