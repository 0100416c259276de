"""Prepares a lab's first run while the user looks at it."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress

from ...core.spec.part import parts_in
from ...core.user_code.user_objects import runs_user_code
from ...runs.session import stream
from .lab_state import LabState

SECONDS = 2


def warm_up(state: LabState, is_closed: Callable[[], bool]) -> None:
    """Load the data and begin a round, for two seconds at most. Otherwise the first run would begin a second later."""
    e, end = state.settings.experiment, time.monotonic() + SECONDS
    if state.is_live or runs_user_code(*parts_in(e)) or e.net.cached_backbone:
        return  # the user's code may print, log or take long, so it runs on Start only

    def should_stop() -> bool:
        return state.is_training or is_closed() or time.monotonic() > end

    with suppress(Exception):  # it is reported when a run is started
        for _ in stream(e.changed(rounds=1), stop=should_stop):
            pass
