"""Keeps the board's drawing of the groups' rates on the slider's round, the criterion and the reference."""

from __future__ import annotations

import time

from .board import Board
from .disparity_picture import disparity_picture

SHARE = 0.04  # of the time that drawing may take during training


class RatesFeed:
    """Draws again when anything in the drawing has changed. For one thread."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self._question: object = None
        self._counts: object = None
        self._due = 0.0

    def flush(self, is_training: bool) -> None:
        board = self._board
        own, reference = board.runs()[0], board.reference()
        runs = [run for run in (own, reference) if run]
        question = [(run, run.name) for run in runs], own.criterion, board.round, board.picture_width
        counts = [(len(run.events), run.judgements) for run in runs]
        is_early = is_training and board.rates and time.monotonic() < self._due
        if question == self._question and (counts == self._counts or is_early):
            return
        self._question, self._counts = question, counts
        began = time.thread_time()
        has_groups = own.rows and len(own.groups) > 1
        html = has_groups and disparity_picture(own, board.round, own.criterion, reference, board.picture_width)
        board.rates = [{"run": own.place, "html": html}] if html else []
        self._due = time.monotonic() + (time.thread_time() - began) / SHARE
