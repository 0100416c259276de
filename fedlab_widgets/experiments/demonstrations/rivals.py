"""Rivals and metrics that many demonstrations share."""

from typing import Any

from ...core.spec.auto import as_written
from ...parts.local.sgd import SGD
from ..methods.named import FedAvg, LocalOnly
from ..recipes.book import BUILT_IN

Changes = dict[str, Any]
Rivals = dict[str, Changes]

PLAIN: Changes = {"method": FedAvg()}
ALONE: Changes = {"method": LocalOnly()}
NO_PRIVACY: Rivals = {"No privacy": {"privatise": None}}

WITH_BYTES = "accuracy upload"
GAP = "parity_gap accuracy"

# The pretrained model itself is measured by one round at a negligible learning rate.
UNTUNED = "Before tuning"
NO_TRAINING: Changes = {"local": SGD(lr=1e-12, steps=1), "rounds": 1}
UNTRAINED: Rivals = {UNTUNED: PLAIN | NO_TRAINING}

# For adapters on the Austen transformer.
FULL: Changes = {"net": "fl.austen_transformer", "distribute": "fl.broadcast", "probe": (), "local.lr": 0.005}
FULLY_TUNED: Rivals = {"Full fine-tuning": FULL}
PRETRAINED: Rivals = {UNTUNED: FULL | NO_TRAINING}


def sgd(**settings: Any) -> Changes:
    """FedAvg in place of a method whose local training has no counterpart in the setting."""
    return PLAIN | {"local": SGD(**settings)}


def as_rival(name: str) -> Rivals:
    """Another recipe as it stands, under its label."""
    return {BUILT_IN[name].label: as_written(BUILT_IN[name].experiment)}
