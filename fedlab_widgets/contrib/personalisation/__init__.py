"""Personalisation by similar clients, masks or pools of adapters: FedCAC, FED-PUB and FedIns."""
