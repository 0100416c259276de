"""Privacy as two questions, what is protected and who is trusted, and the mechanism that answers them."""

from __future__ import annotations

from ....experiments.experiment import Experiment

# The answers of each menu, with their labels.
ANSWERS = {
    "protect": {"": "Nothing", "sample": "A sample", "person": "A person", "client": "A client"},
    "trust": {"server": "The server", "secure_aggregation": "A secure sum", "nobody": "Nobody"},
}
# The entries of the Privacy menu, by who is trusted. Those of DP-SGD protect a sample or a person.
DP_SGD = {"nobody": "private_sgd", "secure_aggregation": "distributed_sgd", "server": "shared_sgd"}
CLIENT_LEVEL = {"nobody": "local_dp", "secure_aggregation": "distributed_dp", "server": "central_dp"}
DP_SGD_LABELS = {
    "private_sgd": "DP-SGD",
    "distributed_sgd": "Distributed DP-SGD",
    "shared_sgd": "DP-SGD (shared noise)",
}


def answers_of(e: Experiment) -> tuple[str, str] | None:
    """What an experiment protects, and whom it trusts: both empty without DP, and None for another kind of DP."""
    if e.privatise is not None:
        if e.privatise.protected_unit != "client":
            return None
        if e.privatise.noise_added_by == "server":
            return "client", "server"
        return "client", "secure_aggregation" if e.privatise.central else "nobody"
    optimiser = e.local.optimiser_in_force
    if optimiser.name != DP_SGD["nobody"]:
        return None if e.local.protected_unit else ("", "")
    unit = "person" if optimiser.protects_persons else "sample"
    if (dict(optimiser)["shared_by"] or 1) == 1 and "local.shared_by" not in e.automatic:
        return unit, "nobody"
    return unit, "secure_aggregation" if e.encode.sums else "server"


def entry_for(protected: str, trusted: str) -> str:
    """The entry of the Privacy menu. Until a mechanism is on, the trust is that of the usual one."""
    if not protected:
        return ""
    return CLIENT_LEVEL[trusted or "server"] if protected == "client" else DP_SGD[trusted or "nobody"]
