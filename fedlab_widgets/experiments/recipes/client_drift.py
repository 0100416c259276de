"""Corrections of local training against client drift."""

from ...core.spec.scenario import Scenario
from ...parts.shared_scenarios import DIGITS, client_drift, unequal_clients
from ..methods.named import FedDyn, FedNova, FedProx, Moon, Scaffold
from .book import group, named

enter = group("clients that differ")

enter(
    **named(FedProx, "skew"),
    label="FedProx", differences="A fixed number of local steps replaces the inexact solver's tolerance.",
    scenario=Scenario(
        "Most clients are stragglers. FedAvg drops their updates, while FedProx uses their partial work: this, not "
        "the proximal term, raises the accuracy.",
        "FedAvg (drops stragglers)", changes={"local.stragglers": 0.9}, baseline={"schedule.dropout": 0.9},
        shared=DIGITS | {"partition": {"part": "fl.labels_per_client", "clients": 20}, "local.epochs": 5,
                         "local.lr": 0.3}),
)

enter(
    **named(Scaffold, "skew"),
    label="SCAFFOLD", differences="None known; control variates are updated by option II.",
    scenario=client_drift(
        "Each client holds one digit, and few participate per round. SCAFFOLD corrects the drift and reaches a "
        "higher accuracy than FedAvg, for more communication.",
        changes={"local.lr": 0.1}, expect={"accuracy": "higher", "bytes_up": "higher"}),
)

enter(
    **named(FedDyn, "skew"),
    label="FedDyn", differences="Clients take SGD steps instead of minimising their objective exactly.",
    scenario=client_drift(
        "Each client holds one digit, and few participate per round. FedDyn reaches a higher accuracy than FedAvg "
        "with the same communication.",
        changes={"local.lr": 0.3}, expect={"accuracy": "higher", "bytes_up": "similar"}),
)

enter(
    **named(FedNova),
    label="FedNova", differences="None known for plain SGD. With a proximal term, earlier steps are not discounted.",
    scenario=unequal_clients(
        "Large clients take many more local steps and dominate FedAvg. FedNova normalises the updates and reaches a "
        "higher accuracy.", changes={"local.lr": 0.03}),
    # In the standard setting all clients take equally many steps, so it would equal FedAvg.
    task="fl.synthetic_clients", partition="fl.natural", net="fl.logistic",
)

enter(
    **named(Moon, "skew"),
    label="MOON", differences="There is no projection head: the representation is the input of the last layer.",
)
