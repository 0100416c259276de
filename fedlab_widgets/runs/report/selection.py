"""Runs as a lab shows them, for a page that is to look the same."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ..store.stored_run import StoredRun


class Selection(NamedTuple):
    """Runs with their names and line styles, the positions of two of them, and whether all are drawn."""

    runs: Sequence[StoredRun]
    names: Sequence[str]
    styles: Sequence[int]
    selected: int = 0
    reference: int | None = None
    all_runs: bool = False
