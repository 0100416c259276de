"""Clients with different nets, who exchange answers instead of weights."""

from ...experiments.recipes.book import group
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.net.different_nets import DifferentNets
from ...parts.net.logistic import Logistic
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from .answer_distillation import AnswerDistillation
from .deep_to_shallow import DeepToShallow

enter = group("different nets")

enter(
    "fedmd", "Clients with different architectures distil each other's predictions on public data.",
    "Li and Wang (2019)", label="FedMD",
    differences=("Models are not pretrained, the public samples are the same in every round, and distillation uses "
                 "SGD instead of Adam on the absolute error."),
    task=Digits(), net=DifferentNets(nets=(Logistic(), MLP(hidden=(32,)), MLP(hidden=(128, 64)))),
    partition=Dirichlet(clients=9, alpha=0.5), distribute=LocalLayers(), local=AnswerDistillation(epochs=3), rounds=30,
)
enter(
    "fedd2s", "Personalised models and the server's distil each other without public data; deep layers are dropped "
              "first.",
    "Atapour et al. (2024)", label="FedD2S",
    differences="Implemented from the abstract and a published summary, and not compared with the authors' code.",
    task=Digits(), net=MLP(hidden=(128, 64, 32)), partition=Dirichlet(clients=8, alpha=0.2), local=DeepToShallow(),
    rounds=40,
)
