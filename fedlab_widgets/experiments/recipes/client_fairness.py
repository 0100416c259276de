"""Remedies among clients, on Adult dealt out so that some clients hold mostly high earners, whom a mean serves badly.

All have the same training: 60 rounds of 10 steps, since weights that are asked for once a round hold for some steps,
not for epochs. notebooks/docs/methods.md has the figures.
"""

from ...parts.aggregate.fed_mgda import FedMGDA
from ...parts.fairness.afl import AFL
from ...parts.fairness.prop_fair import PropFair
from ...parts.fairness.term import TERM
from ...parts.local.sgd import SGD
from ...parts.partition.dirichlet import Dirichlet
from ..methods.named import QFedAvg
from .book import group, named

enter = group("fairness among clients")

COMMON = {"partition": Dirichlet(clients=10, alpha=0.5, min_rows=500), "local": SGD(lr=0.1, steps=10, batch=64),
          "rounds": 60}

enter(
    **named(QFedAvg),
    label="q-FedAvg", differences="None known; the Lipschitz estimate is 1 / learning rate, as in the released code.",
    **COMMON,
)

enter(
    "afl", "Agnostic federated learning: optimises for the client with the highest loss.",
    "Mohri et al. (2019)", label="AFL",
    differences=("The last model is returned instead of the average over rounds, and new weights apply one round "
                 "earlier."),
    fairness=(AFL(rate=0.1),), **COMMON,
)

enter(
    "term", "Tilted empirical risk minimisation: weights clients exponentially by their loss.",
    "Li et al. (2021d)",
    label="TERM", differences="Only the tilt between clients is implemented, not that between samples.",
    fairness=(TERM(t=1.0),), **COMMON,
)

enter(
    "fedmgda", "Multi-objective aggregation: finds a direction that lowers every client's loss.",
    "Hu et al. (2022b)",
    label="FedMGDA+", differences="The step has the mean norm of the updates instead of a global learning rate.",
    aggregate=FedMGDA(epsilon=0.3), **COMMON,
)

enter(
    "propfair", "Proportional fairness: clients with a higher loss take larger steps. The server sees no losses.",
    "Zhang et al. (2023c)", label="PropFair",
    differences="The loss is rescaled so that local.lr keeps its meaning, and the factor on a step has another cap.",
    fairness=(PropFair(baseline=0.8),), **COMMON,
)
