"""Differential privacy of clients or of single rows, from a trusted server or from the server too."""

from ...parts.aggregate.mean import Mean
from ...parts.encode.secure_sum import SecureAggregation
from ...parts.local.private_sgd import PrivateSGD
from ...parts.local.sgd import SGD
from ...parts.partition.iid import IID
from ...parts.partition.quantity import Quantity
from ...parts.privatise.adaptive_clip import AdaptiveClip
from ...parts.privatise.correlated_noise import CorrelatedNoise
from ...parts.privatise.discrete_gaussian import DistributedDP
from ...parts.privatise.gaussian import CentralDP
from ...parts.privatise.local_noise import LocalDP
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import RoundRobin
from ...parts.server.momentum import ServerMomentum
from ...parts.task.benchmarks.shipped import Digits
from ..standard_settings import standard
from .book import group

enter = group("private")

enter(
    "dp-fedavg", "FedAvg with client-level differential privacy from a trusted server.",
    "McMahan et al. (2018)", label="DP-FedAvg",
    differences=("Flat clipping and the fixed-denominator estimator only, accounted for by privacy loss "
                 "distributions instead of the moments accountant."),
    **standard("privacy", privatise=CentralDP(clip=0.5, epsilon=4.0)),
)

enter(
    "dp-fedavg-adaptive", "DP-FedAvg whose clipping norm privately tracks the median update norm.",
    "Andrew et al. (2021)", label="DP-FedAvg (adaptive clipping)",
    differences=("The trusted server counts the unclipped updates itself, clients are Poisson-sampled, and the "
                 "count's noise is at least the noise multiplier."),
    **standard("privacy", privatise=AdaptiveClip(start=0.1, epsilon=4.0)),
)

enter(
    "dp-sgd-local", "FedAvg with DP-SGD at each client: sample-level differential privacy, also from the server.",
    "Abadi et al. (2016)", label="DP-SGD",
    differences=("The paper trains centrally; here each client runs its algorithm, accounted for by privacy loss "
                 "distributions."),
    partition=Quantity(clients=50),
    local=PrivateSGD(lr=0.2, steps=20, batch=64, clip=1.0, epsilon=3.0),
)

enter(
    "local-dp", "Clients add noise to their own updates. Needs no trusted server, but √clients times the noise.",
    "Dwork and Roth (2014)", label="Local DP",
    differences=("The book's Gaussian mechanism, applied by each client to its clipped update; it describes no "
                 "federated algorithm."),
    **standard("privacy", privatise=LocalDP(clip=0.5, epsilon=8.0), aggregate=Mean()),
)

enter(
    "secure-aggregation", "FedAvg whose server learns only the sum of the updates.",
    "Bonawitz et al. (2017)", label="Secure aggregation",
    differences=("Masks are shared with a bounded number of neighbours (Bell et al., 2020). There are no "
                 "signatures or consistency check, and keys derive from the run's seed."),
    encode=SecureAggregation(),
)

enter(
    "distributed-dp", "Client-level differential privacy without a trusted server: clients add noise under secure "
                      "aggregation.",
    "Kairouz et al. (2021b)", label="Distributed DP",
    differences=("The rotation is a Hartley transform instead of a padded Walsh-Hadamard transform. encode.fraction "
                 "sets the grid, which is checked for overflow but not tuned. No amplification by sampling is "
                 "claimed, and dropout is refused."),
    **standard("privacy", privatise=DistributedDP(clip=0.5, epsilon=8.0), encode=SecureAggregation()),
)

enter(
    "dp-ftrl", "Client-level differential privacy without random sampling, using noise that is correlated across "
               "rounds.",
    "Kairouz et al. (2021c)", label="DP-FTRL",
    differences=("Noise comes from the square-root factorisation by default; privatise.mechanism offers the paper's "
                 "trees, without restarts."),
    task=Digits(), partition=IID(clients=200),
    schedule=Synchronous(sampler=RoundRobin(size=10)),
    local=SGD(lr=0.1, epochs=5, batch=8),
    privatise=CorrelatedNoise(mechanism="sqrt", clip=0.5, epsilon=8.0),
    aggregate=Mean(weights="uniform", denominator="expected"),
    server=ServerMomentum(lr=0.3, beta=0.9), rounds=40,
)
