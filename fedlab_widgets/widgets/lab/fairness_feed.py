"""The disparity plot under the chosen criterion, its confidence intervals, and the sentence and table beneath it.

They derive from the counts in a run's events. Only the table needs the model, so it is computed once it is in view.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence

import numpy as np

from ...core.errors import BadInput
from ...core.events import Evaluated, Stopped
from ...core.language import language, speaking, translate
from ...core.random import turns
from ...core.threads import aside, ending
from ...disparity.criteria import CRITERIA
from ...disparity.explanation import explain
from ...disparity.predictions import Predictions
from ...experiments.experiment import Experiment
from ...runs.report.gaps import gap_columns
from ...runs.report.predictions import group_counts, of_events
from .board import Board
from .plotted_run import BITS, Advice, PlottedRun

PATIENCE = 0.5   # seconds that a flush waits for the result: two groups take milliseconds, ten take many seconds


class FairnessFeed:
    """Computes on a thread what the board's runs still lack. `flush` is for one thread."""

    def __init__(self, board: Board) -> None:
        self.board = board
        self.criteria: Sequence[str] = ()   # those that the run on the board supports
        self._known: tuple = ()
        self._asked: tuple = ()
        self._thread: threading.Thread | None = None

    def flush(self, ended: bool, patience: float = PATIENCE) -> str:
        """Bring the board up to date, and return the criterion that it shows. Advice is for a run that has `ended`."""
        runs = self.board.runs()
        now = runs[0]
        if self._asked[1:3] != (now, len(now.events)):   # a resumed run has another model
            now.choices = {}
        if self._known != (known := (now, len(now.events) > 1)):   # the first evaluation tells
            found = _predictions(now) if now.decomposes else None
            self._known, self.criteria = known, found.criteria if found else ()
        criterion = self.board.criterion if self.board.criterion in self.criteria else "parity"
        now.change(criteria=[(key, translate(CRITERIA[key].name), translate(CRITERIA[key].gap))
                             for key in self.criteria])
        for run in runs:
            run.change(criterion=criterion)
        asked = criterion, now, len(now.events), ended, self.board.shows_choices, now.against
        needed = self.criteria and (ended or criterion != "parity") and asked != self._asked
        if needed and not (self._thread and self._thread.is_alive()):
            self._asked, self._thread = asked, aside(self._compute, runs, criterion, ended, language())
            self._thread.join(patience)
        return criterion

    def each_criterion(self) -> Iterator[str]:
        """Show a run that has ended under each of its criteria in turn, with everything computed."""
        self.board.criterion = "parity"
        self.flush(ended=False)   # finds the criteria
        for criterion in self.criteria or ["parity"]:
            self.board.criterion = criterion
            self.flush(ended=True)
            if self._thread:
                turns.join(self._thread)
            yield criterion

    def _compute(self, runs: Sequence[PlottedRun], criterion: str, ended: bool, spoken: str) -> None:
        now = runs[0]
        choices = now.choices
        if criterion != "parity" and not all(self._judge(run, now, criterion) for run in runs):
            self._asked = ()
            return
        if (round := _round_for_ranges(now, criterion, ended)) is None:
            return
        found = _predictions(now, round)
        if found is None or not found.has_null_ranges or (found.private and not found.band):
            return
        found = found.under(criterion)
        row = _null_ranges(found)
        if ended:
            for atom in found.reading.atoms:
                row[f"{atom.name}_from"], row[f"{atom.name}_to"] = atom.interval
            with speaking(spoken):
                now.advice[criterion] = advice(found, now.made)
        now.add_judged(criterion, round, row)
        if ended and self.board.shows_choices and now.path and criterion not in choices:
            from .threshold_table import choices_of

            with speaking(spoken):
                choices[criterion] = choices_of(now.path, found, now.made)

    def _judge(self, run: PlottedRun, now: PlottedRun, criterion: str) -> bool:
        """Add a run's values under a criterion, the latest first. False if the board has moved on meanwhile."""
        first = _predictions(run)
        if first is None or criterion not in first.criteria:
            return True
        evaluations = [event for event in run.events if isinstance(event, Evaluated) and event.counts]
        for event in reversed(evaluations):
            if ending() or self.board.criterion != criterion or self.board.runs()[0] is not now:
                return False
            if event.round not in run.judged.get(criterion, ()):
                run.add_judged(criterion, event.round, _values(first.under(criterion), event))
        if run is not now and run.place == now.against and first.has_null_ranges:   # its bar of bits is drawn too
            last = max(event.round for event in evaluations)
            if "unique_hi" not in run.judged[criterion][last]:
                run.add_judged(criterion, last, _null_ranges(first.under(criterion)))
        return True


def _round_for_ranges(run: PlottedRun, criterion: str, ended: bool) -> int | None:
    """The round that needs null ranges, if any. During training, they follow the schedule of the recorded ones."""
    evaluations = [event for event in run.events if isinstance(event, Evaluated)]
    if ended:
        return max((event.round for event in evaluations if _has_counts(event)), default=None)
    last = max((event.round for event in evaluations if "unique_hi" in event.metrics), default=None)
    return None if last is None or "unique_hi" in run.judged.get(criterion, {}).get(last, ()) else last


def advice(found: Predictions, e: Experiment) -> Advice:
    """What the decomposition means and, for two classes, the group thresholds that suit it."""
    text, scope = explain(found.reading)
    if not scope or len(found.labels) != 2:
        return Advice(text)
    from .threshold_table import changes_for  # imports the thresholds

    changes = changes_for(found, e, scope)
    return Advice(text, scope if changes else "", changes)


def _null_ranges(found: Predictions) -> dict[str, float]:
    return {f"{name}_hi": ends[1] for name, ends in found.chance().items()}


def _has_counts(event: object) -> bool:
    return isinstance(event, Evaluated) and event.counts is not None


def _predictions(run: PlottedRun, round: int | None = None) -> Predictions | None:
    """The counts of a round, by default the last; None if there are no groups to compare."""
    events = [event for event in run.events if not isinstance(event, Evaluated) or round in (None, event.round)]
    events += [event for event in run.log if isinstance(event, Stopped)]   # it tells the persons apart
    try:
        found = of_events(run.made, events) if any(map(_has_counts, events)) else None
        return found if found and found.decomposition else None
    except BadInput:
        return None


def _values(like: Predictions, event: Evaluated) -> dict[str, float]:
    """A row of the board for another evaluation of the same samples."""
    counts = np.array(event.counts).reshape(event.shape or -1)
    parts = like.with_counts(counts).decomposition
    pooled = like.with_counts(np.array([group_counts(event)]))
    ends = gap_columns(pooled.counts, like.groups, like.favourable, like.criterion, pooled.persons)
    return {name: getattr(parts, name) for name in BITS} | ends
