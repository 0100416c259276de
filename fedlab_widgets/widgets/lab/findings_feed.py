"""Keeps the board's comparison with the reference up to date, for the round of the slider."""

from __future__ import annotations

import time
from typing import Any

from ...runs.comparison.record import Record
from .board import Board
from .findings import Findings, Side
from .plotted_run import PlottedRun

SHARE = 0.02  # of the time that comparing may take during training; a comparison reads all rounds so far
LONGEST_PAUSE = 10.0  # seconds


class FindingsFeed:
    """Compares again when a run, the reference, the criterion or the slider has changed. For one thread."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self._records: dict[PlottedRun, Record] = {}
        self._question: tuple[Any, ...] = ()
        self._events = 0  # of the selected run, when it was last compared
        self._due = 0.0

    def flush(self, is_training: bool) -> None:
        """Put the comparison on the board, which sends it with its next flush."""
        own, reference, round = self._board.runs()[0], self._board.reference(), self._board.round
        if reference is None or own.results is None or reference.results is None:
            self._records, self._question = {}, ()
            return
        question = own, reference, own.criterion, round, is_training
        has_news = len(own.log) != self._events and not (is_training and time.monotonic() < self._due)
        if question == self._question and not has_news:
            return
        self._question, self._events = question, len(own.log)
        began = time.thread_time()
        self._records = {run: self._record(run) for run in (reference, own)}
        record = self._records[own]
        if round is None or round >= record.last_round:
            round = record.last_round if is_training else None
        findings = Findings(Side(self._records[reference], reference.results), Side(record, own.results), own.claim)
        found = findings.at(round, [own.criterion])
        found["against"] = reference.place
        is_early = is_training and not min(found["rounds"])
        self._board.show_findings(own, [] if is_early else [found])
        pause = 0.0 if is_early else (time.thread_time() - began) / SHARE
        self._due = time.monotonic() + min(pause, LONGEST_PAUSE)

    def _record(self, run: PlottedRun) -> Record:
        known = self._records.get(run)
        return known if known and len(known.events) == len(run.log) else Record(run.made, run.log)
