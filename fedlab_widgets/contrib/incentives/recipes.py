"""Incentives for clients whose effort is costly."""

from ...experiments.recipes.book import group
from ...parts.net.mlp import MLP
from ...parts.partition.iid import IID
from ...parts.task.benchmarks.shipped import Digits
from .paid_labels import PaidLabels

enter = group("incentives")

# The last two clients are not worth hiring: one is too expensive, the other too inaccurate.
enter(
    "hiring-agents", "The server learns the cheapest bonus that makes each client label its samples carefully.",
    "Cacciamani et al. (2024)", label="Hiring agents",
    differences="From the paper: payments for hidden effort, and exploring before committing. Ours: agents are clients "
    "that train on their own labels, and the estimate of their skill. They label separate samples, so contracts are "
    "per client; fl.optimal_contract solves the paper's joint problem with correlated recommendations, and the "
    "gallery has its online algorithm.",
    task=Digits(), net=MLP(hidden=(64,)), partition=IID(clients=6), rounds=20,
    local=PaidLabels(lr=0.1, epochs=2, batch=16, skill=(0.95, 0.9, 0.8, 0.7, 0.6, 0.3),
                     cost=(0.03, 0.1, 0.03, 0.1, 0.6, 0.17)),
)
