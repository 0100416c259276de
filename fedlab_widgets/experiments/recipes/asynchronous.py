"""Asynchronous aggregation: clients of different speeds, and a server that does not wait for all."""

from ...parts.aggregate.mean import Mean
from ...parts.distribute.last_sent import LastSent
from ...parts.local.sgd import SGD
from ...parts.net.mlp import MLP
from ...parts.partition.dirichlet import Dirichlet
from ...parts.schedule.buffer import BufferedAsync
from ...parts.schedule.fixed_tick import FixedTick
from ...parts.schedule.lockstep import Synchronous
from ...parts.server.apply import ServerSGD
from ...parts.task.benchmarks.shipped import Digits
from ..methods.named import FedBuff
from .book import group, named

enter = group("clients out of step")

COMMON = {"task": Digits(), "partition": Dirichlet(clients=20, alpha=0.3), "net": MLP(hidden=(64,)),
          "distribute": LastSent(), "aggregate": Mean(weights="uniform", denominator="expected")}

# Whoever has finished counts, by how seldom it comes. 80 rounds are 40 units of the slowest.
enter(
    "fedfix", "Asynchronous training that aggregates whatever has arrived at fixed times.",
    "Fraboni et al. (2023)",
    label="FedFix", differences="Participation frequencies are simulated instead of approximated.",
    **COMMON, schedule=FixedTick(every=0.5, spread=0.8), local=SGD(lr=0.1, steps=5, batch=16), rounds=80,
)

# Late reports count less, by the discount of the paper's released code.
enter(
    **named(FedBuff),
    label="FedBuff", differences="There is no limit on concurrent clients, and no secure aggregation of the buffer.",
    **COMMON, schedule=Synchronous(spread=0.8), local=SGD(lr=0.1, steps=5, batch=16), rounds=300,
)

# N reports make one round's work, and each moves the model on its own: the server takes steps of about 1 / sqrt(N),
# or old reports throw the model about (set server.lr to 1 to see it).
enter(
    "fedasync", "Applies every update on arrival, so no client waits. Stale updates can make it unstable.",
    "Fraboni et al. (2023), asynchronous FedAvg",
    label="Asynchronous FedAvg",
    differences="The server's learning rate is reduced to about 1 / sqrt(clients) for stability.",
    **COMMON, schedule=BufferedAsync(size=1, spread=0.8), local=SGD(lr=0.05, steps=5, batch=16),
    server=ServerSGD(lr=0.22), rounds=800,
)
