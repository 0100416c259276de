"""The personalised baselines that are written with `fl.Method`."""

from ...core.spec.scenario import Scenario
from ...parts.method.fedala import FedALA
from ...parts.method.fedbabu import FedBABU
from ...parts.method.fedrod import FedRoD
from ...parts.method.lg_fedavg import LGFedAvg
from ...parts.method.per_fedavg import PerFedAvg
from ...parts.method.pfedme import PFedMe
from ...parts.shared_scenarios import DIGITS
from ..standard_settings import standard
from .personalisation import enter


def conflicting_labels(lr: float) -> Scenario:
    """A shared scenario. No method is featured, because none beats fine-tuning in it."""
    return Scenario(
        "Two groups of clients label the same digits differently, so no global model suits both. Compare the accuracy "
        "on the clients' own data. FedAvg with tuned fine-tuning does better still.",
        "FedAvg", expect={"mean_client": "higher"}, changes={"local.lr": lr}, baseline={"local.lr": 0.3},
        shared=DIGITS | {"partition": "fl.permuted_labels", "local.epochs": 1, "local.batch": 32, "evaluate.every": 2},
        featured=False)


enter(
    "per-fedavg", "Meta-learning: trains the global model so that one gradient step adapts it to a client.",
    "Fallah et al. (2020)", label="Per-FedAvg",
    differences="First-order variant only, for epochs instead of a fixed number of steps. PFLlib halves a double batch "
    "instead of drawing two, and uses one learning rate for both steps. Unlike in the paper, clients keep the "
    "setting's weights.",
    **standard("personalisation", PerFedAvg()),
    scenario=Scenario(
        "Two groups of clients label the same digits differently, and 30% of the clients never train. Per-FedAvg "
        "is better on the others, but with equal adaptation FedAvg serves the unseen ones about as well.",
        "FedAvg", expect={"mean_client": "higher"}, featured=False,
        shared={**conflicting_labels(1.0).shared, "local.lr": 1.0, "schedule.unseen": 0.3, "evaluate.adapt_lr": 0.1}),
)

enter(
    "pfedme", "Each client solves for a personalised model near the global one, which then moves towards it.",
    "Dinh et al. (2020)", label="pFedMe",
    differences="Epochs instead of a fixed number of batches, and no weight decay, which the authors' code and PFLlib "
    "add. Clients keep the setting's weights. Personalised models are recomputed from the current global model "
    "for each evaluation; PFLlib's are overwritten by the global model before it evaluates them.",
    **standard("personalisation", PFedMe()), scenario=conflicting_labels(lr=1.0),
)

enter(
    "fedbabu", "Trains only the body under a fixed random head; each client then fine-tunes the whole model.",
    "Oh et al. (2022)", label="FedBABU",
    differences="Clients fine-tune a copy at every evaluation, not once at the end, and for 5 epochs (PFLlib: 10). No "
    "momentum and no learning rate decay.",
    **standard("personalisation", FedBABU()), scenario=conflicting_labels(lr=0.3),
)

enter(
    "fedrod", "Trains a generic model with a class-balanced loss, and a personalised head on top of it.",
    "Chen and Chao (2022)", label="FedRoD",
    differences="The linear variant, without the hypernetwork. The personalised head starts at zero (PFLlib: as the "
    "initial head), takes a forward pass of its own, and is evaluated on the global body instead of the client's last.",
    **standard("personalisation", FedRoD()), scenario=conflicting_labels(lr=1.0),
)

enter(
    "fedala", "Each client learns, weight by weight, how much of the global head to take over.",
    "Zhang et al. (2023b)", label="FedALA",
    differences="Only the last layer is mixed (p = 1). Each pass draws new batches, and the first phase stops by their "
    "mean loss or after 100 passes. PFLlib also mixes in rounds in which a client is not sampled.",
    **standard("personalisation", FedALA()), scenario=conflicting_labels(lr=1.0),
)

enter(
    "lg-fedavg", "Each client keeps its own representation, and only the last layer is transmitted and averaged.",
    "Liang et al. (2020)", label="LG-FedAvg",
    differences="As in PFLlib, one layer is global and training starts from scratch. The authors start from a model "
    "trained by FedAvg, can share more layers, and test new clients with an ensemble.",
    **standard("personalisation", LGFedAvg()), scenario=conflicting_labels(lr=0.3),
)
