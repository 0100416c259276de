"""Recipes for SybilWall, MoDeST and learned topologies."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...experiments.recipes.decentralised import LINKS
from ...parts.aggregate.gossip import Gossip
from ...parts.attack.sybils import Sybils
from ...parts.distribute.own_models import OwnModels
from ...parts.evaluate.accuracy import Accuracy
from ...parts.local.sgd import SGD
from ...parts.net.logistic import Logistic
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.partition.permuted_labels import PermutedLabels
from ...parts.partition.reuse import Reuse
from ...parts.schedule.come_and_go import ComeAndGo
from ...parts.task.benchmarks.shipped import Digits
from ...parts.topology.attack_edges import AttackEdges
from .learned_links import LearnedLinks
from .modest import Modest
from .sybil_wall import SybilWall

enter = group("without a server")

enter(
    "sybilwall", "Decentralised training that detects Sybils by the similarity of their update histories.",
    "Werthenbach and Pouwelse (2023)", label="SybilWall",
    differences=("Trust is restricted to neighbours before it is scaled, and histories start from the initial model "
                 "instead of zero."),
    task=Digits(), net=Logistic(), partition=Reuse(clients=40, of=Dirichlet(clients=20, alpha=0.3)),
    distribute=OwnModels(), attack=Sybils(malicious=tuple(range(20, 40))),
    aggregate=SybilWall(topology=AttackEdges(of=LINKS, made_up=20)), local=SGD(lr=0.05, epochs=1, batch=16),
    evaluate=Evaluation(readings=(Accuracy(),)), rounds=25,
)

enter(
    "modest", "Decentralised client sampling under churn: four of five clients leave halfway through.",
    "de Vos et al. (2023)", label="MoDeST",
    differences=("One aggregator per round, as in later versions of the paper; repeated presence announcements are "
                 "ours."),
    task=Digits(), net=MLP(hidden=(64,)), partition=Dirichlet(clients=60, alpha=1.0),
    schedule=Modest(sample=6, there=ComeAndGo(period=None, late=0, early=0.8, leave=40)),
    local=SGD(lr=0.1, epochs=2, batch=10), evaluate=Evaluation(readings=(Accuracy(),)), rounds=80,
)

# Digits that two hidden groups name differently; 6 links a client are 40 % of all.
enter(
    "learned-links", "Gossip in which clients learn which neighbours have similar data.",
    "after Hu et al. (2024a)", label="Gossip (learned topology)",
    differences=("An analogy: the paper learns links from rewards in multi-agent reinforcement learning, and here "
                 "they come from model similarity. Attention, bi-level optimisation and temporal gating are missing."),
    task=Digits(), net=MLP(hidden=(64,)), partition=PermutedLabels(groups=2, of=IID(clients=16)),
    distribute=OwnModels(), aggregate=Gossip(topology=LearnedLinks(neighbours=6)),
    local=SGD(lr=0.1, epochs=1, batch=16), evaluate=Evaluation(readings=(Accuracy(),)), rounds=40,
)
