"""Clients whose data look different, and a look for which the server has rows but no labels."""

from ...experiments.recipes.book import group
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.domains import Domains
from ...parts.partition.iid import IID
from ...parts.schedule.lockstep import Synchronous
from ...parts.task.benchmarks.shipped import Digits
from .domain_adversarial import DomainAdversarial
from .match_features import MatchFeatures
from .voted_labels import VotedLabels

enter = group("data that look different")

enter(
    "fedka", "Domain generalisation: clients align their features with an unlabelled domain, and vote on its labels.",
    "Sun et al. (2022)", label="FedKA",
    differences=("The feature loss has a constant weight, and clients continue from the model that the server "
                 "fine-tuned. The domain classifier has no BatchNorm."),
    task=Digits(), net=MLP(hidden=(64,)), partition=Domains(target="turned", of=IID(clients=5)),
    schedule=Synchronous(clients=(1, 2, 3, 4)),
    local=DomainAdversarial(base_optimiser=SGD(lr=0.05, epochs=5, batch=16, correct=(MatchFeatures(mu=0.3),))),
    aggregate=VotedLabels(target=0), rounds=10,
)
