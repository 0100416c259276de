"""Clients with different nets, who exchange answers instead of weights."""

from ...experiments.recipes.book import group
from ...parts.distribute.keep_layers import KeepLayers
from ...parts.net.different_nets import DifferentNets
from ...parts.net.logistic import Logistic
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from .answer_distillation import AnswerDistillation
from .feature_distillation import FeatureDistillation

enter = group("different nets")

enter(
    "fedmd", "Clients with different architectures distil each other's predictions on public data.",
    "Li and Wang (2019)", label="FedMD",
    differences=("Models are not pretrained, the public samples are the same in every round, and distillation uses "
                 "SGD instead of Adam on the absolute error."),
    task=Digits(), net=DifferentNets(nets=(Logistic(), MLP(hidden=(32,)), MLP(hidden=(128, 64)))),
    partition=Dirichlet(clients=9, alpha=0.5), distribute=KeepLayers(), local=AnswerDistillation(epochs=3), rounds=30,
)
enter(
    "fedd2s", "Data-free distillation between different architectures, with deep layers dropped first. A "
              "reconstruction.",
    "after Atapour et al. (2024)", label="FedD2S",
    differences=("A reconstruction from the abstract: all formulas are ours, and clients upload labels. "
                 "fl.DeepToShallow has the paper's head models, but needs one architecture."),
    task=Digits(), net=DifferentNets(nets=(MLP(hidden=(128, 64, 32)), MLP(hidden=(64, 32)))),
    partition=Dirichlet(clients=8, alpha=0.2), distribute=KeepLayers(), local=FeatureDistillation(), rounds=40,
)
