"""Trains the curves on a thread: one seed of each first, so that their shape appears before their bands."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ....core.activity import Activity, watching
from ....core.advice import advising
from ....core.errors import BadInput
from ....core.language import language, speaking
from ....core.threads import aside, ending
from ....core.types import Interrupted, Stop
from ....engine.forecast import forecast
from ..phase import AT_WORK
from ..settings.screen_advice import ON_SCREEN
from .curve_sweep import CurveSweep

POLL = 0.05
PATIENCE = 180.0  # seconds; curves that take longer state their time, and wait for a click
OVERHEAD = 0.3  # typical seconds to set up and store a run, which its forecast leaves out


class Training:
    """One attempt to complete some curves. It begins once the `previous` one has stopped.

    Attributes:
        is_waiting: Whether it ended before training, because that would take more than `patience` seconds.
        problem: The error that ended it.
        activity: Has the progress of a backbone's features, which are computed first.
    """

    def __init__(
        self,
        curves: Sequence[CurveSweep],
        seeds: int,
        plan: Callable[[CurveSweep, Stop], None],
        patience: float,
        previous: Training | None,
    ) -> None:
        self._curves, self._seeds, self._plan, self._patience = [*curves], seeds, plan, patience
        self._is_stopped = self.is_waiting = False
        self._seconds_per_run = 0.0
        self.problem = ""
        self.activity = Activity(self._should_stop)
        if previous:
            previous.stop()
        self._thread = aside(self._work, previous, language(), name="fedlab curves")

    @property
    def busy(self) -> bool:
        return self._thread.is_alive()

    @property
    def progress(self) -> tuple[int, int]:
        """The number of runs that have ended, and of all."""
        values = sum(len(curve.axis.values) - len(curve.refusals) for curve in self._curves)
        return sum(curve.ended for curve in self._curves), values * self._seeds

    @property
    def seconds_left(self) -> float:
        """An estimate; 0 until there is one."""
        done, total = self.progress
        return max(total - done, 0) * self._seconds_per_run

    def stop(self) -> None:
        """Stop soon. Runs that have ended stay, and the others can resume."""
        self._is_stopped = True

    def _should_stop(self) -> bool:
        return self._is_stopped or ending(0)

    @advising(ON_SCREEN)
    def _work(self, previous: Training | None, spoken: str) -> None:
        if previous:
            previous._thread.join()
        try:
            with speaking(spoken), watching(self.activity):
                for curve in self._curves:
                    self._plan(curve, self._should_stop)
                    self._complete(curve, self._seeds, train=False)
                self._seconds_per_run = self._forecast()
            self.is_waiting = self.seconds_left > self._patience
            if not self.is_waiting:
                self._train()
        except Interrupted:
            pass
        except Exception as error:  # noqa: BLE001   nobody sees what a thread raises
            self.problem = str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}"

    def _train(self) -> None:
        for curve in self._curves:
            if curve.ended < len(curve.cells):
                self._complete(curve, 1)
        for curve in self._curves:
            self._complete(curve, self._seeds)

    def _forecast(self) -> float:
        """The mean time of a run. Along a numeric axis, the time mostly grows or falls, so the middle one is timed."""
        for curve in reversed(self._curves):
            if curve.runner and curve.ended < len(curve.cells) * self._seeds:
                cells = [*curve.cells.values()]
                middle = cells[len(cells) // 2]
                rounds = sum(cell.rounds for cell in cells) / len(cells)
                return OVERHEAD + forecast(middle, curve.runner.grid.device).seconds * rounds / middle.rounds
        return 0.0

    def _complete(self, curve: CurveSweep, seeds: int, train: bool = True) -> None:
        """Read a curve's stored runs, and train the missing ones."""
        if self._should_stop():
            raise Interrupted
        if (runner := curve.runner) is None:
            return
        curve.use_seeds(seeds)
        begin = runner.start if train else runner.look
        begin()
        while runner.phase in AT_WORK:
            if self._should_stop():
                runner.stop()
            missing = len(runner.grid.runs) - curve.ended - runner.share
            if runner.trained and missing >= 1 and (left := runner.left):
                self._seconds_per_run = left / missing
            runner.join(POLL)
        if runner.problem:
            raise BadInput(runner.problem)
