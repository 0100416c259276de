"""Corrections of local training against client drift."""

from typing import Any

from ...core.spec.scenario import Scenario
from ...parts.shared_scenarios import client_drift
from ..methods.named import MOON, SCAFFOLD, FedDyn, FedNova, FedProx
from .book import group, named

enter = group("clients that differ")

# In the standard setting all clients take equally many steps, so FedNova would equal FedAvg.
UNEQUAL_SIZES: dict[str, Any] = {"task": "fl.synthetic_clients", "partition": "fl.natural", "net": "fl.logistic"}

enter(
    **named(FedProx, "skew"),
    label="FedProx", differences="A fixed number of local steps replaces the inexact solver's tolerance.",
    scenario=Scenario(
        "Most clients are stragglers. FedAvg drops their updates, while FedProx uses their partial work: this, not "
        "the proximal term, raises the accuracy.",
        "FedAvg (drops stragglers)", changes={"local.stragglers": 0.9},
        baseline={"schedule.dropout": 0.9, "local.lr": 0.03}, shared={"local.epochs": 5}, problem="skew"),
)

enter(
    **named(SCAFFOLD, "skew"),
    label="SCAFFOLD", differences="None known; control variates are updated by option II.",
    scenario=client_drift(
        "Each client holds about two digits, and few participate per round. SCAFFOLD corrects the drift and reaches a "
        "higher accuracy than FedAvg, for more communication.",
        expect={"accuracy": "higher", "bytes_up": "higher"}),
)

enter(
    **named(FedDyn, "skew"),
    label="FedDyn", differences="Clients take SGD steps instead of minimising their objective exactly.",
    scenario=client_drift(
        "Each client holds about two digits, and few participate per round. FedDyn reaches a higher accuracy than "
        "FedAvg with the same communication.",
        expect={"accuracy": "higher", "bytes_up": "similar"}),
)

enter(
    **named(FedNova),
    label="FedNova", differences="None known for plain SGD. With a proximal term, earlier steps are not discounted.",
    scenario=Scenario(
        "Large clients take many more local steps and dominate FedAvg. FedNova normalises the updates and reaches a "
        "higher accuracy.", "FedAvg", shared=UNEQUAL_SIZES),
    **UNEQUAL_SIZES,
)

enter(
    **named(MOON, "skew"),
    label="MOON", differences="There is no projection head: the representation is the input of the last layer.",
)
