"""Recipes for PCB-Merging and FedAMD."""

from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.shards import Shards
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ...parts.task.benchmarks.shipped import Digits
from .anchor_sampling import AnchorSampling
from .pcb_merging import PcbMerging

enter = group("clients that differ")

# With one scale for all pixels it is no faster than a mean.
enter(
    "pcb-merging", "Takes each parameter from the clients that changed it most. Much of its gain comes from larger "
                   "steps.",
    "Du et al. (2024)", label="PCB-Merging",
    differences=("The paper merges fine-tuned models once; here its rule aggregates every round, without the factor "
                 "of 1.2 and without the search over task weights."),
    task=Digits(each_pixel=True), partition=Shards(clients=10, shards=2), net=MLP(hidden=(64,)),
    local=SGD(lr=0.05, steps=10, batch=16), aggregate=PcbMerging(),
)

WU = "Wu et al. (2023a)"
HALF_COME = {"task": Digits(), "partition": Shards(clients=20, shards=2), "net": MLP(hidden=(64,)),
             "schedule": Synchronous(sampler=UniformSampler(m=10)), "aggregate": Mean(weights="uniform"), "rounds": 80}

NO_FIRST_PASS = "Clients do not all compute a gradient before round 1: the cached mean covers those that have."
enter(
    "fedamd", "Some clients, the anchors, compute large-batch gradients, and the others train along their mean.",
    WU,
    label="FedAMD", differences=NO_FIRST_PASS,
    local=AnchorSampling(lr=0.03, anchors=0.5), **HALF_COME,
)

enter(
    "fedamd-sequential", "FedAMD that alternates between rounds of large-batch gradients and rounds of training.",
    WU,
    label="FedAMD (sequential)", differences=NO_FIRST_PASS,
    local=AnchorSampling(lr=0.1, every=2), **HALF_COME,
)
