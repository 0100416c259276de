"""Optimisers at the server, which take the mean update for a gradient."""

from ...parts.shared_scenarios import unequal_clients
from ..methods.named import FedAdagrad, FedAdam, FedAvgM, FedYogi
from .book import SAME, group, named

enter = group("server optimisers")

enter(
    **named(FedAvgM, "skew"),
    label="FedAvgM", differences="The default is heavy-ball momentum; set server.nesterov for Nesterov's.",
    scenario=unequal_clients(
        "FedAvg converges slowly on these heterogeneous clients. With server momentum, the accuracy is higher after "
        "the same number of rounds.", changes={"local.lr": 0.3}),
)

enter(
    **named(FedAdam, "skew"),
    label="FedAdam", differences=SAME,
    scenario=unequal_clients(
        "FedAvg converges slowly on these heterogeneous clients. With Adam at the server, the accuracy is higher "
        "after the same number of rounds.", changes={"local.lr": 0.03, "server.lr": 0.1}),
)

enter(
    **named(FedYogi, "skew"),
    label="FedYogi", differences=SAME,
)

enter(
    **named(FedAdagrad, "skew"),
    label="FedAdagrad", differences=SAME,
)
