"""Recipes for clustered federated learning."""


from ...experiments.recipes.book import group, named
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.iid import IID
from ...parts.partition.rotated import Rotated
from ...parts.task.benchmarks.shipped import Digits
from .methods import IFCA

enter = group("models of their own")

# Digits turned by quarter turns, and as many models as there are turns.
enter(
    **named(IFCA),
    label="IFCA", differences="Model averaging only; a client that is not sampled keeps its last cluster.",
    task=Digits(), partition=Rotated(turns=4, of=IID(clients=20)), net=MLP(hidden=(64,)),
    local=SGD(lr=0.1, epochs=2, batch=16),
)
