"""Personalisation by similar clients, masks or pools of adapters: FedCAC, FED-PUB and FedIns."""

from ...parts.folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
