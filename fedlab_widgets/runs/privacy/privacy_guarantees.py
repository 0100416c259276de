"""Epsilon, delta and the protected unit of every private experiment or run, whichever part provides the privacy."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.events import Event, Warned
from ...core.notes import PrivacyNote
from ...core.spec.guarantee import SIDE_CHANNEL, UNCHECKED, WRONG, Caveat, Guarantee
from ...engine.privacy.privacy_record import PrivacyRecord
from ...experiments.experiment import Experiment
from ...stored.privacy_corrections import caveats, correction
from ..store.stored_run import StoredRun

if TYPE_CHECKING:
    from ..run import Run


def privacy_guarantees(source: Experiment | Run, events: Sequence[Event] | None = None) -> tuple[Guarantee, ...]:
    """List the privacy guarantees of an experiment or a run.

    Caveats stay when a run is reopened, resumed or branched. They are also in `run.history.attrs["epsilon_caveats"]`,
    `fl.client_epsilons`, `result.caveats` in `on_round`, an export's `model.json` and trackers' metrics. The built-in
    datasets are published, so their statistics are no caveat.

    Args:
        source: A run, for what it has spent, or an experiment, for what its planned rounds will spend.
        events: With an experiment, the events of its run so far.

    Returns:
        The guarantees, differential privacy of the training first. Empty without a privacy mechanism. Each has
        the `caveats` that qualify it.

    Example:
        >>> import fedlab_widgets as fl
        >>> print(*privacy_guarantees(fl.recipe("dp-ftrl")))
        ε = 8, δ = 1e-05 per client (central DP)
    """
    return _guarantees(source, events or ()) if isinstance(source, Experiment) else guarantees_of(source)


def guarantees_of(run: StoredRun) -> tuple[Guarantee, ...]:
    """The `privacy_guarantees` of a run, with the caveats of its replicates, whose results are reported with it."""
    warned = [event for other in run.replicates for event in other.events if isinstance(event, Warned)]
    return _guarantees(run.experiment, [*run.events, *warned])


def _guarantees(e: Experiment, events: Sequence[Event]) -> tuple[Guarantee, ...]:
    wrong = correction(e, events)
    earlier = [Caveat(WRONG, wrong)] if wrong else []
    earlier += [Caveat(UNCHECKED, text) for text in caveats(e, events)]
    found = []
    for guarantee in PrivacyRecord(e, events).guarantees():
        every = (*earlier, *guarantee.caveats) if guarantee.slot in ("privatise", "local") else guarantee.caveats
        warning = next((text for kind, text in every if kind in (WRONG, SIDE_CHANNEL)), "")
        found.append(replace(guarantee, warning=warning, caveats=every))
    return tuple(found)


def guarantee_notes(run: StoredRun) -> list[str]:
    """What each epsilon of a run means. Runs that differ only in its value have the same notes."""
    with suppress(BadInput):   # a custom part that is not defined in this process
        if run.rows and run.experiment.is_private:
            return [PrivacyNote(f"privacy per {each.unit} ({each.mechanism}). {each.conditions.rstrip('.')}")
                    for each in guarantees_of(run)]
    return []
