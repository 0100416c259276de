"""Rows of a method axis that a version before 0.7 began. It built rows by other rules, so their stored specs decide."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from ..core.errors import BadInput
from ..core.events import Started
from ..core.spec.sharing import in_setting
from ..experiments.experiment import Experiment
from ..experiments.methods.algorithm import METHOD_SLOTS, SHARED_SLOTS
from ..experiments.methods.recipes import defining, is_method
from ..experiments.methods.swap import separate
from ..experiments.paths import has_path, value_at
from ..runs.run import Run
from ..runs.store.run_folder import SPEC

EARLIER = ("0.1.", "0.2.", "0.3.", "0.4.", "0.5.", "0.6.")
SLOTS = (*SHARED_SLOTS, *METHOD_SLOTS, "privatise", "name")   # what those rules decided


def earlier_row(cell: Experiment, folders: Iterable[Path], tuned: Collection[str]) -> Experiment | None:
    """A combination as an earlier version stored it in one of these folders, if that differs from today's."""
    for spec in (spec for folder in folders for spec in sorted(folder.glob(f"**/seed-*/{SPEC}"))):
        with suppress(BadInput):   # damage is reported when the run is opened
            run = Run(spec.parent)
            started = next((event.settings for event in run.events if isinstance(event, Started)), {})
            if started.get("fedlab_widgets", "").startswith(EARLIER):
                stored = run.experiment
                untuned = {path: value_at(cell, path) for path in tuned
                           if has_path(cell, path) and has_path(stored, path)}
                row = cell.changed(**{slot: getattr(stored, slot) for slot in SLOTS}, **untuned)
                return None if row == cell or _edited(row, cell) else row
    return None


def _edited(row: Experiment, cell: Experiment) -> bool:
    """Whether the user has changed a part that every version kept as it was, so that this is another sweep."""
    if is_method(cell.name) and defining(cell.name):
        return False
    pairs = [(getattr(separate(row)[1], slot), getattr(separate(cell)[1], slot))
             for slot in (*SHARED_SLOTS, "privatise") if (part := getattr(cell, slot)) and in_setting(part)]
    return any(type(then) is type(now) and then != now for then, now in pairs)
