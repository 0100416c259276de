"""Optimisers at the server, which take the mean update for a gradient."""

from ...parts.shared_scenarios import client_drift
from ..methods.named import FedAdagrad, FedAdam, FedAvgM, FedYogi
from .book import SAME, group, named

enter = group("server optimisers")

enter(
    **named(FedAvgM, "skew"),
    label="FedAvgM", differences="The default is heavy-ball momentum; set server.nesterov for Nesterov's.",
    scenario=client_drift(
        "Each round sees only a few clients with about two digits each. Server momentum averages over rounds, and "
        "reaches a higher accuracy.", changes={"server.beta": 0.7}),
)

enter(
    **named(FedAdam, "skew"),
    label="FedAdam", differences=SAME,
    scenario=client_drift(
        "Each round sees only a few clients with about two digits each. Adam at the server averages over rounds, and "
        "reaches a higher accuracy."),
)

enter(
    **named(FedYogi, "skew"),
    label="FedYogi", differences=SAME,
)

enter(
    **named(FedAdagrad, "skew"),
    label="FedAdagrad", differences=SAME,
)
