"""The runs and curves of a lab that its exports take."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...runs.report.selection import Selection
from ...runs.store.stored_run import StoredRun
from ..state.lab_state import LabState
from ..state.run_entry import RunEntry

if TYPE_CHECKING:
    from ...studies.sweep_results import Sweep
    from ..state.curves.variation import Variation


def visible_runs(state: LabState) -> list[tuple[str, StoredRun]]:
    """The name and record of the selected run, and then of each other run in the plots whose folder still exists."""
    if (own := state.selected_run) is None:
        return []
    others = state.history.drawn_with(own)[: None if state.shows_all else 1]
    return [(entry.name, run) for entry, run in _stored([own, *others]).items()]


def shared_runs(state: LabState) -> Selection | None:
    """The selected run and the recent ones that it can be compared with, the oldest first; None without a folder."""
    if (own := state.selected_run) is None:
        return None
    found = _stored(sorted([own, *state.history.drawn_with(own)], key=lambda entry: entry.place))
    if own not in found:
        return None
    order, reference = [*found], state.history.reference(own)
    names, styles = [entry.name for entry in order], [entry.style for entry in order]
    against = order.index(reference) if reference in found else None
    return Selection([*found.values()], names, styles, order.index(own), against, state.shows_all)


def sweeps_of(variation: Variation | None) -> dict[str, Sweep]:
    """The results so far of each curve, by its name."""
    return {curve.name: curve.sweep for curve in (variation.curves if variation else ()) if curve.sweep}


def _stored(entries: Iterable[RunEntry]) -> dict[RunEntry, StoredRun]:
    found = {}
    for entry in entries:
        with suppress(BadInput):  # the folder may have been deleted
            if entry.path:
                found[entry] = StoredRun(entry.path)
    return found
