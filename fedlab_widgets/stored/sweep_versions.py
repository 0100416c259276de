"""Marks for a table that holds runs of an earlier version beside new ones, where their numbers are not comparable."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ..core.data.metrics import ALIASES, FROM_LOSS, FROM_SUMS
from ..core.errors import BadInput
from ..core.events import Started
from ..core.text import listed
from ..core.version import revision_of
from ..experiments.experiment import Experiment
from ..runs.run import Run
from ..runs.store.run_folder import SPEC
from .revisions import Change, counted_attackers

FORMER_CLIP = 1.0
UNCHANGED = ("accuracy", "balanced_accuracy", *FROM_LOSS, *FROM_SUMS)   # on the test set
ORIGIN = "_origin"   # the key of a run's row
MIXED = ("The marked rows have runs with an earlier version's definitions or split, which are not comparable with the "
         "other runs.")


class Origin(NamedTuple):
    """The rules that a run followed."""

    earlier: bool
    redefined: tuple[str, ...]   # those that differ in new runs
    stratified: bool | None      # None unless its task holds the user's samples
    earlier_scoring: tuple[str, ...] | None = None   # like `redefined`, for who is scored; None under today's rules

    @classmethod
    def of(cls, run: Run) -> Origin:
        task = {}
        with suppress(OSError, ValueError, LookupError):   # unlike `Run.experiment`, this needs no classes
            task = json.loads((run.path / SPEC).read_bytes())["task"]
        revisions = [revision_of(event.settings) for event in run.events if isinstance(event, Started)]
        earlier = any(not Change.REDEFINED_METRICS.applies_to(revision) for revision in revisions)
        is_split = "sha256" in task and task.get("kind") != "language"   # whose split has not changed
        return cls(earlier, tuple(_redefined(run, task)) if earlier else (),
                   bool(task.get("stratified")) if is_split else None, _earlier_scoring(run))


def _earlier_scoring(run: Run) -> tuple[str, ...] | None:
    start = next((event for event in run.events if isinstance(event, Started)), None)
    if start is None:
        return ()
    if Change.POOLED_TRAINING_ONLY.applies_to(revision_of(start.settings)):
        return ("client metrics, which count attackers",) if counted_attackers(run.events) else None
    with suppress(BadInput):   # a class of the user's is not defined
        e = run.experiment
        if e.partition.pools:
            return ("scoring as one client",)
        if _trained_differently(e):
            return ("rules for privacy or fairness",)
        if len(start.groups) > 1 and not e.own_models and (start.federation or {}).get("count", 0) > e.evaluate.clients:
            return ("samples for gaps",)
    return ()


def _trained_differently(e: Experiment) -> bool:
    """Whether the changes of revision 9 to DP-SGD and the mitigations may alter this experiment's results."""
    has_objective = dict(e.task).get("objective") is not None
    has_former_clip = dict(e.local.optimiser_in_force).get("clip") == FORMER_CLIP
    is_sampled = e.schedule != type(e).model_fields["schedule"].default
    if e.local.protected_unit and (has_objective or has_former_clip or is_sampled):
        return True
    if e.fairness and (e.is_private or has_objective):
        return True
    return any(part.post_processes for part in e.fairness) and bool(dict(e.task).get("metrics"))


def _redefined(run: Run, task: dict[str, Any]) -> Iterator[str]:
    metrics = [run.metric, *(task.get("metrics") or ())]
    # Only the primary metric is computed per client, where R² may be undefined.
    if run.metric == "r2" or any(not isinstance(m, str) or ALIASES.get(m, m) not in UNCHANGED for m in metrics):
        yield "metric definitions"
    try:
        e = run.experiment
    except BadInput:   # a class of the user's is not defined, so nothing more is known
        return
    all_take_part = all(getattr(e, slot) == type(e).model_fields[slot].default for slot in ("schedule", "network"))
    alone = dict(e.partition).get("clients") == 1
    if e.own_models and not alone and (not all_take_part or e.partition.changes_over_rounds):
        yield "rule for which clients are scored"
    if e.local.common_rows:
        yield "public samples"
    if e.evaluate.patience and e.partition.changes_over_rounds:
        yield "early stopping"


def version_marks(rows: Sequence[dict[str, Any]]) -> list[tuple[str, ...]]:
    """For each run's row, a mark if it follows earlier rules than another of these runs."""
    origins: list[Origin] = [row[ORIGIN] for row in rows]
    any_new, any_stratified = any(not each.earlier for each in origins), any(each.stratified for each in origins)
    any_new_scoring = any(each.earlier_scoring is None for each in origins)
    marks: list[tuple[str, ...]] = []
    for origin in origins:
        rules = [*origin.redefined] if any_new else []
        if any_new_scoring:
            rules += origin.earlier_scoring or ()
        if any_stratified and origin.stratified is False:
            rules.append("split of the data")
        marks.append((f"has runs with an earlier version's {listed(rules)}",) if rules else ())
    return marks


def version_warnings(notes: Iterable[str]) -> list[str]:
    """The warning for a sweep with these notes, if any."""
    return [f"{MIXED} Choose a new folder for out to train all alike"] if MIXED in notes else []
