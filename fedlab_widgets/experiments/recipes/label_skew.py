"""Methods for one global model under label skew, written with `Method`."""

from typing import Any

from ...core.spec.scenario import Scenario
from ...parts.aggregate.mean import Mean
from ...parts.method.feddf import FedDF
from ...parts.method.fedlc import FedLC
from ...parts.method.fedntd import FedNTD
from ...parts.method.power_of_choice import PowerOfChoice
from ...parts.partition.dirichlet import Dirichlet
from ...parts.shared_scenarios import DIGITS
from ...parts.task.benchmarks.shipped import Digits
from ..standard_settings import standard
from .book import group

enter = group("clients that differ")

FEW_CLIENTS: dict[str, Any] = {"task": Digits(), "partition": Dirichlet(clients=20, alpha=0.1, min_rows=10)}

enter(
    "fedlc", "Clients calibrate their logits by their label counts, so that they do not unlearn missing classes.",
    "Zhang et al. (2022)", label="FedLC", **standard("skew", FedLC()),
    differences="The true class stays in the softmax's denominator; the printed loss omits it and has no lower bound. "
    "A missing class counts as 1e-8 samples. Counts are each client's own, whereas PFLlib sums them over all clients.",
    scenario=Scenario(
        "One client with three digits trains per round. FedAvg forgets the other digits, while FedLC reaches a "
        "higher accuracy.", "FedAvg", baseline={"local.lr": 0.3}, changes={"local.lr": 0.3}, featured=False,
        shared=DIGITS | {"partition": {"part": "fl.labels_per_client", "clients": 20, "labels": 3},
                         "schedule.sampler": {"part": "fl.uniform_sampler", "m": 1}, "local.epochs": 5}),
)

enter(
    "fedntd", "Clients distil the global model's predictions for the wrong classes.",
    "Lee et al. (2022)", label="FedNTD", **standard("skew", FedNTD()),
    differences="Plain SGD, without the authors' momentum, weight decay and learning rate decay.",
)

enter(
    "feddf", "The server distils the ensemble of client models into their average, on unlabelled samples.",
    "Lin et al. (2020)", label="FedDF", **standard("skew", FedDF()),
    differences="The unlabelled samples are copies of training inputs, not another dataset. The server takes "
    "100 steps on independent batches, not up to 10,000 with early stopping.",
    scenario=Scenario(
        "Clients train for long on few digits. FedDF distils their models on 300 unlabelled samples, and usually "
        "reaches a higher accuracy than averaging alone.", "FedAvg (same labelled samples)", featured=False,
        shared=DIGITS | {"partition": {"part": "fl.dirichlet", "clients": 20, "alpha": 0.1, "min_rows": 10},
                         "schedule.sampler": {"part": "fl.uniform_sampler", "m": 8}, "rounds": 5},
        changes={"local.epochs": 10, "local.lr": 0.3},
        baseline={"local": {"part": "fl.feddf", "lr": 0.3, "epochs": 10, "server_steps": 0}}),
)

enter(
    "feddf-architectures", "FedDF for clients with different models: each architecture learns from all clients.",
    "Lin et al. (2020)",
    label="FedDF (different models)", net="fl.different_nets", local=FedDF(lr=0.3, server_steps=30, server_lr=0.01),
    **FEW_CLIENTS,
    differences="As in feddf, with a linear model and an MLP in place of three convolutional networks.",
    scenario=Scenario(
        "Each architecture sees few digits. FedDF distils all clients into each, and reaches a higher accuracy.",
        "FedAvg per architecture", featured=False,
        shared={"task": "fl.digits", "net": "fl.different_nets", "rounds": 8, "local.lr": 0.3, "local.epochs": 5,
                "partition": {"part": "fl.dirichlet", "clients": 6, "alpha": 0.2, "min_rows": 10}}),
)

enter(
    "power-of-choice", "Asks a few candidates for their loss, and trains those with the highest.",
    "Cho et al. (2022)", label="Power-of-Choice", local=PowerOfChoice(lr=0.3), aggregate=Mean(weights="uniform"),
    **FEW_CLIENTS,   # it samples clients itself, which the standard setting does too
    differences="Only the variant pow-d, with local epochs instead of a fixed number of steps.",
)
