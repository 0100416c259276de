"""The changes of training that decide how a stored run is read: its samples, its checkpoint and its epsilon."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, unique

from ..core.events import Evaluated, Event, Started


@unique
class Change(Enum):
    """A change of behaviour.

    Attributes:
        revision: The revision that introduced it.
        before: What earlier runs did instead.
    """

    ISOLATED_SAMPLES = 1, "DP-SGD collated a dataset's samples together, so one could affect another"
    PERSONAL_OPTIMISER_STATE = 4, "the personalised models of Ditto and APFL never kept their optimiser's state"
    RECORDED_CAVEATS = 5, "no caveats were recorded, and private regression was scaled by the training set"
    PER_CLIENT_NOISE = 7, "DP-SGD met a target epsilon with one noise multiplier for all clients"
    UNSHARED_WITHOUT_NOISE = 7, "DP-SGD also added noise to models that stay on their client"
    MASKED_STATISTICS = 7, "secure aggregation did not hide fairness statistics"
    SHARED_SAMPLES = 8, "a method's public samples were set aside before the data were partitioned"
    REDEFINED_METRICS = 8, "undefined metrics and gaps were 0, not NaN, and Dice pooled the pixels of all images"
    POOLED_TRAINING_ONLY = 9, "centralised training also pooled the validation samples, and was scored as one client"
    TABLES_OF_SELECTED_MODEL = 9, "with early stopping, the tables of clients and groups described the last model"
    PLANNED_PARTICIPATION = 9, "DP-SGD calibrated its noise as if every client were sampled in every round"
    QUICK_CALIBRATION = 9, "DP-SGD searched for its noise more slowly, with other rounding"
    PRIVATE_POOLED_TRAINING = 9, "centralised training ignored DP-SGD, as local-only training does"
    UNIT_CAVEATS = 9, "no caveat was recorded for persons at several clients, or for sites that split by rank"
    FROZEN_BACKBONES = 9, "pretrained BatchNorm statistics were trained under adapters and privacy too"
    FILE_CAVEAT = 10, "under secret noise, no caveat was recorded if epsilon did not hold for the user's file"
    RECORDED_NOTES = 10, "notes on privacy were recorded as warnings"
    BOUNDED_MEAN_PRICES = 11, "parity prices did not limit the mean price of a client"
    BULK_DIRECTIONS = 12, "the shared random directions came from another generator"

    def __init__(self, revision: int, before: str) -> None:
        self.revision = revision
        self.before = before

    def applies_to(self, revision: int) -> bool:
        """Whether a run that began with this revision has the change.

        >>> Change.PER_CLIENT_NOISE.applies_to(6), Change.PER_CLIENT_NOISE.applies_to(7)
        (False, True)
        """
        return revision >= self.revision


def counted_attackers(events: Iterable[Event]) -> bool:
    """Whether a run's mean, worst and best client include malicious clients beside honest ones."""
    is_mixed = False
    for event in events:
        if isinstance(event, Started):
            is_mixed = len({bool(client.get("liar")) for client in event.clients}) > 1
        elif is_mixed and isinstance(event, Evaluated) and "mean_client" in event.metrics and not event.malicious:
            return True
    return False
