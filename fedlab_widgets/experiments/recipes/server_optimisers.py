"""Optimisers at the server, which take the mean update for a gradient."""

from ...parts.server.adaptive import Adaptive
from ...parts.server.momentum import Momentum
from ...parts.shared_scenarios import unequal_clients
from .book import SAME, group

enter = group("server optimisers", "when plain averaging converges slowly: the server uses momentum or adaptive steps")

enter(
    "fedavgm", "FedAvg with server momentum.",
    "Hsu et al., Measuring the Effects of Non-Identical Data Distribution for Federated Visual Classification, "
    "2019 (arXiv 1909.06335)",
    label="FedAvgM", differences="The default is heavy-ball momentum; set server.nesterov for Nesterov's.",
    server=Momentum(beta=0.9),
    scenario=unequal_clients(
        "FedAvg converges slowly on these heterogeneous clients. With server momentum, the accuracy is higher after "
        "the same number of rounds.", changes={"local.lr": 0.3}),
)

enter(
    "fedadam", "FedAvg with Adam as the server optimiser.",
    "Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295)",
    label="FedAdam", differences=SAME,
    server=Adaptive(lr=0.01),
    scenario=unequal_clients(
        "FedAvg converges slowly on these heterogeneous clients. With Adam at the server, the accuracy is higher "
        "after the same number of rounds.", changes={"local.lr": 0.03, "server.lr": 0.1}),
)

enter(
    "fedyogi", "FedAvg with Yogi as the server optimiser, which forgets large updates more slowly than Adam.",
    "Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295)",
    label="FedYogi", differences=SAME,
    server=Adaptive(rule="yogi", lr=0.01),
)

enter(
    "fedadagrad", "FedAvg with Adagrad as the server optimiser.",
    "Reddi et al., Adaptive Federated Optimization, ICLR 2021 (arXiv 2003.00295)",
    label="FedAdagrad", differences=SAME,
    server=Adaptive(rule="adagrad", lr=0.1, beta1=0.0),
)
