"""Many clients at once: what is done so that the server is not what all wait for."""

from ...experiments.recipes.book import group
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.iid import IID
from ...parts.task.benchmarks.shipped import Digits
from .aggregator_tree import AggregatorTree

enter = group("many clients at once")

# Clients with fast lines, as in a company: at home their own lines are slower than any server's.
enter(
    "hierarchical", "Five nodes each sum twelve clients' updates and forward only the sums.",
    "Qi et al. (2024)", label="Hierarchical aggregation (LIFL)",
    differences=("Only the aggregation tree, in simulated time with our own timing model; nothing of the serverless "
                 "platform, its eBPF proxies or its shared memory."),
    task=Digits(), partition=IID(clients=60), net=MLP(hidden=(200,)), local=SGD(lr=0.1, steps=5, batch=16), rounds=20,
    network=AggregatorTree(up=1000.0, down=1000.0, latency=1.0, server=100.0, step=0.001, cold=0.1),
)

# The links between the nodes are the bottleneck, and their number does not divide the flows.
enter(
    "flow-splitting", "Sends most flows between nodes whole, and splits only a few over several paths.",
    "Addanki et al. (2024)", label="Flow splitting",
    differences="Only the load of each link, in simulated time; there are no queues and no congestion control.",
    task=Digits(), partition=IID(clients=60), net=MLP(hidden=(200,)), local=SGD(lr=0.1, steps=5, batch=16), rounds=20,
    network=AggregatorTree(up=1000.0, down=1000.0, latency=1.0, step=0.001, cold=0.1, nodes=10, capacity=6, link=10.0,
                           spines=4),
)
