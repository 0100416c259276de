"""Decentralised learning: clients that mix their models with those of four neighbours.

From starts of their own they lose the scale of their weights at the first mixing, unless it is put back.
"""

from ...core.spec.scenario import Scenario
from ...parts.aggregate.gossip import Gossip
from ...parts.distribute.own_models import OwnModels
from ...parts.encode.quantise import Quantise
from ...parts.evaluate.accuracy import Accuracy
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.net.xavier import Xavier
from ...parts.partition.iid import IID
from ...parts.shared_scenarios import DIGITS
from ...parts.task.benchmarks.shipped import Digits
from ...parts.topology.regular import Regular
from ..experiment import Evaluation
from .book import group

enter = group("without a server")

CORRECTION = "Tian et al. (2024)"
D_PSGD = "Lian et al. (2017)"
LINKS = Regular(degree=4)
COMMON = dict(
    task=Digits(), partition=IID(clients=16), net=Xavier(of=MLP(hidden=(128, 128, 128))),
    local=SGD(lr=0.05, epochs=1, batch=16), evaluate=Evaluation(readings=(Accuracy(),)), rounds=60)

enter(
    "gossip", "Gossip from independent initialisations. It stalls, because averaging shrinks the weights' "
              "variance.", D_PSGD,
    label="Gossip (independent initialisation)",
    differences=("Clients train for an epoch and then mix, where D-PSGD does both side by side. They start "
                 "independently, which the paper does not assume."),
    distribute=OwnModels(begin="independent"), aggregate=Gossip(topology=LINKS), **COMMON,
)

enter(
    "gossip-common-start", "Decentralised training: each client averages its model with its neighbours', from one "
                           "common initialisation.", D_PSGD,
    label="Gossip (D-PSGD)",
    differences="Clients train for an epoch and then mix, where D-PSGD does both side by side.",
    distribute=OwnModels(begin="common"), aggregate=Gossip(topology=LINKS), **COMMON,
    scenario=Scenario(
        "There is no server. Clients that average their models with a few neighbours reach a higher accuracy than "
        "clients that train alone.",
        "Local training only", baseline={"distribute": {"part": "fl.local_layers", "layers": ["*"]}},
        shared=DIGITS | {"partition.clients": 16, "net": "fl.mlp", "local.batch": 16, "local.lr": 0.3}),
)

enter(
    "gossip-variance-corrected", "Gossip that restores the weights' variance after each averaging step.",
    CORRECTION,
    label="Gossip (variance-corrected)",
    differences="The correction leaves biases alone and uses a stabiliser of 1e-12, where the released code has 1e-4.",
    distribute=OwnModels(begin="independent"), aggregate=Gossip(topology=LINKS, variance="all"), **COMMON,
)

enter(
    "gossip-quantised", "Gossip with 8-bit quantisation: a quarter of the bytes.",
    CORRECTION + "; links as in QSGD (Alistarh et al., 2017)",
    label="Gossip (quantised)",
    differences=("The correction leaves biases alone and uses a stabiliser of 1e-12, where the released code has "
                 "1e-4. Quantised links are ours."),
    distribute=OwnModels(begin="independent"), aggregate=Gossip(topology=LINKS, variance="all"),
    encode=Quantise(levels=127), **COMMON,
)
