"""A stored run always opens, but trains further only if today's code means the same by its settings.

When a release changes what some setting does, raise `REVISION`, and add to `_reasons` for the runs that use it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from ...core.errors import BadInput
from ...core.events import Event, RoundEnded, Shown, Started
from ...core.version import REVISION, revision_of
from ...engine.privacy.privacy_record import PrivacyRecord
from ...engine.samples.gap_samples import GAP_METRICS
from ...experiments.experiment import Experiment
from ...parts.evaluate.accuracy import ACROSS_CLIENTS, CLIENT_GAINS
from ...parts.fairness.releases import releases_of
from ...stored.revisions import Change, counted_attackers
from .stored_run import StoredRun

NEW_RUN = "fl.open_run still reads it. To train it again, call fl.run(run.experiment)"
OLDEST_REVISION = 10  # that of version 0.9; earlier runs differ in too many ways to list


def why_outdated(e: Experiment | None, known: Sequence[Event]) -> str:
    """Why a run with these events must not train further, or "". Its experiment is None if a class is missing."""
    start = next((event for event in known if isinstance(event, Started)), None)
    return next(_reasons(e, start, known), "") if start else ""


def why_run_is_outdated(run: StoredRun) -> str:
    """`why_outdated` for a run as it is stored."""
    e = None
    with suppress(BadInput):
        e = run.experiment
    return why_outdated(e, run.events)


def refuse_outdated(e: Experiment, known: Sequence[Event]) -> None:
    """Raise BadInput if a run must not train further."""
    if why := why_outdated(e, known):
        raise BadInput(f"this run cannot continue: {why}. {NEW_RUN}")


def refuse_repeated_round(folder: Path, e: Experiment, known: Sequence[Event], checkpoint: int) -> None:
    """Raise BadInput if training on from the round `checkpoint` would release a recorded round a second time.

    Versions before 0.11 recorded a round before they saved it, and a checkpoint may have been deleted.
    """
    last = max((event.round for event in known if isinstance(event, (RoundEnded, Shown))), default=0)
    if last > checkpoint and draws_secret_noise(e):
        raise BadInput(
            f"{folder} cannot continue: round {last} has no checkpoint, and repeating it with new secret noise would "
            f"spend its budget twice. {NEW_RUN}; in a sweep, delete this folder and repeat the call"
        )


def _reasons(e: Experiment | None, start: Started, known: Sequence[Event]) -> Iterator[str]:
    if not OLDEST_REVISION <= revision_of(start.settings) <= REVISION:
        version = start.settings.get("fedlab_widgets", "0.1")
        yield f"it began with version {version}, which trained differently"
    if e is not None and _stops_by_clients(e) and counted_attackers(known):
        yield "its early stopping counted malicious clients, which client metrics now leave out"
    if e is not None and _stopped_without_small_groups(e, start):
        yield "its early stopping could leave out small groups, which gaps and the worst group now count"
    if e is not None and not Change.BOUNDED_MEAN_PRICES.applies_to(revision_of(start.settings)) and _limits_prices(e):
        yield "its parity prices have a bound above 1, and now limit each client's mean price"
    if e is not None and e.local.rebuilds and not Change.BULK_DIRECTIONS.applies_to(revision_of(start.settings)):
        yield "its coefficients belong to random directions that are now drawn differently"
    if e is None or not e.is_private:
        return
    from ...experiments.privacy_checks import budget_problems  # other runs need no accountant

    yield from budget_problems(e)
    record = PrivacyRecord(e, known)
    has_changed = draws_secret_noise(e) and not record.has_secret_noise
    if has_changed and any(guarantee.spent and guarantee.seeded for guarantee in record.guarantees()):
        yield "it began with seeded noise, which is no longer the default on your data"


def _stops_by_clients(e: Experiment) -> bool:
    return e.evaluate.prefers_validation or e.evaluate.monitor in (*ACROSS_CLIENTS, *CLIENT_GAINS)


def _stopped_without_small_groups(e: Experiment, start: Started) -> bool:
    is_earlier = not (start.reference_group or e.task.at_sites)
    return is_earlier and len(start.groups) > 2 and e.evaluate.monitored and e.evaluate.monitor in GAP_METRICS


def _limits_prices(e: Experiment) -> bool:
    from ...parts.fairness.parity_prices import ParityPrices  # a first run imports no mitigation

    released = [release.part for release in releases_of(e)]
    return any(isinstance(part, ParityPrices) and part._limits_means and part not in released for part in e.fairness)


def draws_secret_noise(e: Experiment) -> bool:
    return e._has_secret_noise and not e.task.at_sites  # a site repeats its stored replies, which costs no privacy
