"""Computes one round's slow metrics while the next round trains."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import Future
from typing import TYPE_CHECKING

from ...core.events import Event
from ...core.threads import Pool
from ...core.types import RunState, Tables
from ...core.user_code.user_errors import located
from ...core.user_code.user_objects import user_defines
from .evaluation import slow_readings

if TYPE_CHECKING:
    from ..driver import Driver


class BackgroundMetrics(Pool):
    """The thread for the slow metrics of a run.

    Attributes:
        pending: The event that is being computed, or None.
    """

    def __init__(self) -> None:
        super().__init__(1)
        self.pending: Future[Event] | None = None

    def begin(self, driver: Driver, tables: Tables) -> None:
        """Start on the slow metrics of the driver's latest round, whose evaluation gave `tables`."""
        experiment = driver.plan.experiment
        number = driver.state.round
        if not any(user_defines(part, "later") for part in experiment.evaluate.readings):
            self.pending = self.submit(slow_readings, experiment, tables, number)
            return
        # A user's metrics are computed at once, as they may need the global random generators.
        with located(number, stage="during evaluation"), driver.seeded("slow metrics", number):
            event = slow_readings(experiment, tables, number)
        self.pending = self.submit(lambda: event)

    def finish(self, state: RunState | None) -> Iterator[tuple[Event, RunState | None]]:
        """Wait for the pending event, if there is one, and yield it with `state`."""
        pending = self.pending
        self.pending = None
        if pending is not None:
            yield pending.result(), state
