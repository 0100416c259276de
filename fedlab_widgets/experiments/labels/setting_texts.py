"""A setting with its value in a few translated words, for chips and the names of runs."""

from __future__ import annotations

from typing import Any

from ...core.language import numerals, translate
from ...core.text import listed, ranges


def setting_text(key: str, label: str, value: Any, clients: int | None = None) -> str:
    """A field's label with its value, or a phrase for a count. `key` is `slot.field`, or a field of the experiment.

    Given the number of `clients`, a list of most of them is worded by those that it leaves out.

    >>> setting_text("local.lr", "Learning rate", 0.5), setting_text("sampler.m", "Clients", 7)
    ('Learning rate 0.5', '7 clients per round')
    """
    match key, value:
        case "attack", None:
            return translate("No attack")
        case "privatise", None:
            return translate("No privacy")
        case "fairness", ():
            return translate("No mitigation")
        case "local.batch", None:
            return translate("Full batch")
        case "schedule.clients", None:
            return translate("All clients")
        case "schedule.clients", tuple():
            return _participants(value, clients)
        case "attack.malicious", float() | tuple():
            return malicious_text(value)
        case "attack.malicious_count", int():
            return malicious_text(value)
        case "net.path", str() if value:
            return value
        case "rounds", int():
            return translate("1 round") if value == 1 else translate("{n:,} rounds", n=value)
        case "partition.clients", int():
            return translate("{n:,} client", n=1) if value == 1 else translate("{n:,} clients", n=value)
        case "sampler.m", int():
            return translate("1 client per round") if value == 1 else translate("{n:,} clients per round", n=value)
        case _, True:
            return label
        case _, False:
            return translate("{setting}: off", setting=label)
        case _, None | () | "":
            return translate("{setting}: none", setting=label)
        case _, str():
            return f"{label}: {value}"
    return f"{label} {_numbers(value)}"


def malicious_text(who: int | float | tuple[int, ...]) -> str:
    """Who attacks: "malicious client 9", "malicious clients 1 and 4", "20% malicious", "2 malicious clients"."""
    if isinstance(who, int):
        return translate("1 malicious client") if who == 1 else translate("{n:,} malicious clients", n=who)
    if isinstance(who, float):
        return translate("{share:g}% malicious", share=100 * who)
    if len(who) == 1:
        return translate("malicious client {client}", client=str(who[0]))
    return translate("malicious clients {clients}", clients=listed(map(str, who)) if len(who) < 4 else ranges(who))


def _participants(included: tuple[int, ...], clients: int | None) -> str:
    excluded = {*range(clients)} - {*included} if clients and clients <= 2 * len(included) else ()
    if len(excluded) == 1:
        return translate("Client {client} excluded", client=ranges(excluded))
    if excluded:
        return translate("Clients {clients} excluded", clients=ranges(excluded))
    if len(included) == 1:
        return translate("Only client {client}", client=ranges(included))
    return translate("Only clients {clients}", clients=ranges(included))


def _numbers(value: Any) -> str:
    if isinstance(value, (tuple, list)):
        return ", ".join(f"({_numbers(item)})" if isinstance(item, (tuple, list)) else _numbers(item) for item in value)
    return numerals(f"{value:.6g}") if isinstance(value, float) else str(value)
