"""The account of a run's privacy, made again from its spec and record: for whoever puts epsilon into words."""

from __future__ import annotations

import math
from typing import Any

from ...engine.privacy.privacy_record import PrivacyRecord
from ..store.stored_run import StoredRun


def account(run: StoredRun) -> Any:
    """What the accountant was told, with the noise that was used; None without privacy or without noise."""
    record = PrivacyRecord(run.experiment, run.events)
    return None if record.start is None or record.adds_no_noise("privatise") else record.ledger


def joint_epsilon(run: StoredRun) -> float | None:
    """Epsilon of all that a run and its replicates have released together; None for one run, and without privacy.

    Each seed is a release of its own about the same clients, so that several cost more than one.
    """
    ledger, runs = account(run) if run.replicates else None, [run, *run.replicates]
    if ledger is None:
        return None
    found = ledger.several(len(runs), max(len(r.history) for r in runs))
    return found if math.isfinite(found) else None
