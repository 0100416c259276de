"""How fully a round is evaluated."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from typing import TYPE_CHECKING

from ...core.types import Tables
from .evaluation import readings
from .personalised_tests import tests_after, tests_always

if TYPE_CHECKING:
    from ..plan import Plan
    from .early_stopping import Monitor

SLOW_METRICS_INTERVAL = 10  # rounds between two computations of the metrics that are too slow for every round


class EvaluationSchedule:
    """Decides what the evaluation of a round includes. Each method takes the round's plan and its number.

    Personalised models cost one pass over the test set for each client, so most of their evaluations omit it.

    Args:
        monitor: The run's early stopping, which may end the run or keep a round's model.
        tested: The earlier rounds whose evaluation included the test set.
    """

    def __init__(self, monitor: Monitor, tested: Iterable[int] = ()) -> None:
        self.tested = set(tested)
        self._monitor = monitor

    def includes_test_set(self, plan: Plan, number: int) -> bool:
        """Whether the test set is needed, as far as that is known before any result."""
        return number in self.tested or tests_after(plan, number)

    def selects_model(self, plan: Plan, number: int, tables: Tables) -> bool:
        """Whether the validation results in `tables` will end the run or make this model the best one."""
        settings = plan.experiment.evaluate
        if not settings.monitored:
            return False
        preview = copy(self._monitor)
        preview.observe(readings(plan.experiment, tables, number))
        is_kept = settings.keeps_best and preview.best_round == number
        return bool(preview.verdict or is_kept)

    def includes_client_tests(self, plan: Plan, number: int) -> bool:
        """Whether each client is scored on its own test samples, because this model may be the run's result."""
        return number == plan.experiment.rounds or plan.experiment.evaluate.monitored

    def is_last(self, plan: Plan, number: int) -> bool:
        """Whether training ends with this round. Ask once the monitor has seen its metrics."""
        return number == plan.experiment.rounds or bool(self._monitor.verdict)

    def includes_slow_metrics(self, plan: Plan, number: int) -> bool:
        return self.is_last(plan, number) or number % SLOW_METRICS_INTERVAL == 0

    def lacks_test_set(self, plan: Plan, number: int) -> bool:
        """Whether a run that stops after this round has not yet scored its personalised models on the test set."""
        return number > 0 and number not in self.tested and not tests_always(plan)
