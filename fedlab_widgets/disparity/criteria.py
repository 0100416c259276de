"""The three fairness criteria, each as the samples among which it compares selection rates."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from ..core.errors import BadInput

POSITIVES, NEGATIVES = "actual positives", "actual negatives"
RATES = {"": "selection rate", POSITIVES: "true positive rate", NEGATIVES: "false positive rate"}


class Criterion(NamedTuple):
    """A fairness criterion: its name, the short name of its gap, and the subsets that it compares ("" is everybody)."""

    name: str
    gap: str
    among: tuple[str, ...]


CRITERIA = {"parity": Criterion("Demographic parity", "Parity gap", ("",)),
            "opportunity": Criterion("Equal opportunity", "Opportunity gap", (POSITIVES,)),
            "odds": Criterion("Equalised odds", "Odds gap", (POSITIVES, NEGATIVES))}


def criterion_key(name: str) -> str:
    """The key of `CRITERIA` for a key or a full name. Raises BadInput for anything else.

    >>> criterion_key("equalized_odds"), criterion_key("parity")
    ('odds', 'parity')
    """
    wanted = str(name).lower().replace("_", " ").replace("ized", "ised")
    for key, criterion in CRITERIA.items():
        if wanted in (key, criterion.name.lower()):
            return key
    raise BadInput(f"criterion = {name!r} must be one of {', '.join(map(repr, CRITERIA))}")


def subset(counts: np.ndarray, favourable: int, among: str) -> np.ndarray:
    """Counts [client, group, label, prediction] with the samples outside a subset set to 0."""
    if not among:
        return counts
    positive = np.arange(counts.shape[2]) == favourable
    return counts * (positive if among == POSITIVES else ~positive)[:, None]


def comparable(counts: np.ndarray, favourable: int, criterion: str) -> dict[str, np.ndarray]:
    """The criterion's subsets that contain at least two groups."""
    return {among: table for among in CRITERIA[criterion].among
            if np.count_nonzero((table := subset(counts, favourable, among)).sum((0, 2, 3))) > 1}
