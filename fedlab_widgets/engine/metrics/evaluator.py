"""Evaluates the model between the rounds of a run, as its schedule says."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from ...core.events import Evaluated, Event, RoundEnded, Stopped
from ...core.types import Interrupted, Tables, View
from ...core.user_code.user_errors import located
from ...parts.evaluate.accuracy import Accuracy
from ...parts.partition.changing import changing
from ..execution.determinism import determinism
from ..execution.retries import irreversible, with_plain_fallback
from .client_tests import client_tests
from .evaluation import readings
from .held_out import person_table, sample_results
from .schedule import EvaluationSchedule

if TYPE_CHECKING:
    from ..driver import Driver
    from .early_stopping import Monitor

ClientTests = dict[str, list[Any]]


@dataclass(frozen=True)
class Measurement:
    """The counts and losses of one evaluation, from which its metrics are computed."""

    tables: Tables
    client_tests: ClientTests | None


class Evaluator:
    """Evaluates the driver's latest state.

    Args:
        driver: The run's driver.
        monitor: The run's early stopping, which is told each evaluation's metrics.
        known: The events that were recorded before the driver took over.
    """

    def __init__(self, driver: Driver, monitor: Monitor, known: Sequence[Event] = ()) -> None:
        self._driver = driver
        self._monitor = monitor
        # Reversed, because a round's slow metrics follow its others in a second event.
        self._history: dict[int, Any] = {
            event.round: event.metrics for event in reversed(known) if isinstance(event, Evaluated)
        }
        tested = (number for number, metrics in self._history.items() if metrics.get("loss") is not None)
        self._samples_of_best: dict[str, Any] | None = None
        self._latest: Tables | None = None
        self.schedule = EvaluationSchedule(monitor, tested)

    def measure(self) -> Measurement | None:
        """Run the models on the held-out samples, or return None if no evaluation is due.

        Raises:
            Abandoned: If the user has asked to stop.
        """
        driver = self._driver
        number = driver.state.round
        self._latest = None
        if not driver.plan.read_after(number):
            return None
        with (
            irreversible(),
            located(number, stage="during evaluation"),
            driver.seeded("evaluation", number),
            driver.guard(driver.plan),
        ):
            self._latest = tables = with_plain_fallback(driver, number, self._tables)
            if not self.schedule.includes_client_tests(driver.plan, number):
                return Measurement(tables, None)
            return Measurement(tables, tables.client_tests or with_plain_fallback(driver, number, self._client_tests))

    def phase_results(self, measurement: Measurement) -> tuple[dict[str, float], dict[str, View]]:
        """The metrics and plots that compare an evaluation with earlier ones, if the data change over the rounds."""
        number = self._driver.state.round
        partition = changing(self._driver.plan.experiment.partition)
        if partition is None:
            return {}, {}
        with self._driver.seeded("phase metrics", number):
            metrics, views = partition.metrics(measurement.tables, self._history)
        self._history[number] = metrics
        return metrics, views if number in self.schedule.tested else {}

    def evaluate(self, measurement: Measurement, ended: RoundEnded, phase_metrics: dict[str, float]) -> Evaluated:
        """Compute a round's metrics, and pass them to early stopping.

        Args:
            measurement: The result of `measure`.
            ended: The round's summary, whose training metrics can be monitored too.
            phase_metrics: The metrics from `phase_results`.

        Returns:
            The event with all metrics except the slow ones.
        """
        driver = self._driver
        number = driver.state.round
        with located(number, stage="during evaluation"), driver.seeded("metrics", number):
            event = readings(driver.plan.experiment, measurement.tables, number)
        event = replace(event, metrics={**event.metrics, **phase_metrics}, client_tests=measurement.client_tests)
        self._monitor.observe(ended)
        self._monitor.observe(event)
        if self._monitor.selected_round == number:  # this state is gone when the run ends
            self._samples_of_best = self._sample_results()
        return event

    def for_slow_metrics(self, tables: Tables) -> Tables:
        """The latest round's tables, with what only the slow metrics need."""
        driver = self._driver
        with driver.seeded("evaluation", driver.state.round), determinism(driver.plan):
            persons = person_table(driver.plan, driver.state, tables)
        return replace(tables, persons=persons, is_last=self.schedule.is_last(driver.plan, driver.state.round))

    def final_samples(self) -> dict[str, Any] | None:
        """Each held-out sample's result under the reported model, unless that was selected before a resume."""
        return self._samples_of_best if self._monitor.selected_round else self._sample_results()

    def skipped_evaluation(self) -> Evaluated | None:
        """The metrics of a run that the user has stopped in a round that the automatic interval leaves out."""
        driver = self._driver
        plan, number = driver.plan, driver.state.round
        is_automatic = plan.evaluation_interval > plan.experiment.evaluate.every
        if not (is_automatic and number) or plan.read_after(number) or number in self.schedule.tested:
            return None
        # As below, the checkpoint must survive whatever ends this.
        with suppress(Interrupted, RuntimeError), driver.seeded("evaluation", number), determinism(plan):
            tables = driver.backend.measure(driver.state, test_each=True)
            self.schedule.tested.add(number)
            return readings(plan.experiment, tables, number)
        return None

    def with_final_tests(self, stopped: Stopped) -> Stopped:
        """The event of a run that the user has stopped, with the test results that were left for its last round."""
        driver = self._driver
        metrics = None
        tests = None
        # The checkpoint follows, so it must survive a cancellation, a lack of memory and the interpreter's exit.
        if self.schedule.lacks_test_set(driver.plan, driver.state.round):
            with suppress(Interrupted, RuntimeError), determinism(driver.plan):
                metrics = _test_metrics(driver.backend.measure(driver.state, test_each=True))
        if driver.state.round:
            with suppress(Interrupted, RuntimeError), determinism(driver.plan):
                tests = self._client_tests()
        return replace(stopped, evaluation=metrics, client_tests=tests)

    def _tables(self) -> Tables:
        driver = self._driver
        number = driver.state.round
        if not self.schedule.includes_test_set(driver.plan, number):
            tables = driver.backend.measure(driver.state, test_each=False)
            if not self.schedule.selects_model(driver.plan, number, tables):
                return tables
        self.schedule.tested.add(number)
        return driver.backend.measure(driver.state, test_each=True)

    def _sample_results(self) -> dict[str, Any] | None:
        driver = self._driver
        # Comparisons can do without them, so a cancellation or a lack of memory must not cost the run its end.
        with (
            suppress(Interrupted, RuntimeError, MemoryError),
            driver.seeded("evaluation", driver.state.round),
            determinism(driver.plan),
        ):
            return sample_results(driver.plan, driver.state, self._latest)
        return None

    def _client_tests(self) -> ClientTests | None:
        crew = self._driver.executor.crew
        return client_tests(self._driver.plan, self._driver.state, crew.blocks if crew else None)


def _test_metrics(tables: Tables) -> dict[str, Any]:
    metrics = Accuracy().read(tables)
    # Reports name the clients behind these two, from the counts of the last regular evaluation.
    return {name: value for name, value in metrics.items() if name not in ("worst_client", "best_client")}
