"""The loop over rounds: train, evaluate and report, until the last round or an early stop."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from ..core.events import Event, Failed, RoundEnded, Stopped
from ..core.types import Interrupted, RunState, Stop, never
from .completed import Completed
from .driver import Driver
from .execution import hardware
from .execution.retries import Abandoned
from .metrics.background import BackgroundMetrics
from .metrics.early_stopping import Monitor
from .metrics.evaluator import Evaluator, Measurement
from .recording.run_events import RunEvents, divergence_message, with_views

if TYPE_CHECKING:
    from .execution.executors import Executor
    from .plan import Plan

# An event, with the run's state if a checkpoint may be written once the event is recorded.
Step = tuple[Event, RunState | None]


def rounds(
    plan: Plan,
    state: RunState,
    executor: Executor,
    stop: Stop = never,
    settings: dict[str, Any] | None = None,
    known: Sequence[Event] = (),
    observe: bool = False,
) -> Generator[Step]:
    """Run an experiment from `state` to its end.

    Args:
        plan: The experiment with its data and model.
        state: The initial state, or that of a checkpoint.
        executor: An executor with its automatic choices made, by `Executor.settled`.
        stop: Returns true when the user has asked to stop.
        settings: The settings to record in `Started`.
        known: The events recorded so far, if the run is resumed.
        observe: Whether each round ends with `Completed`, for callbacks. It also does if the best model is kept.

    Yields:
        Every event, with the state where a checkpoint may be written. The last is `Stopped` or `Failed`.
    """
    driver = Driver(plan, state, executor, stop)
    try:
        yield from _Loop(driver, settings or {}, known, observe).run()
    finally:
        hardware.release(plan.world.device)


class _Loop:
    def __init__(self, driver: Driver, settings: dict[str, Any], known: Sequence[Event], observe: bool) -> None:
        experiment = driver.plan.experiment
        earlier_events = (event for event in known if getattr(event, "round", 0) <= driver.state.round)
        self.experiment = experiment
        self.driver = driver
        self.observe = observe
        self.monitor = Monitor(experiment.evaluate, earlier_events, experiment)
        self.events = RunEvents(driver, settings, known)
        self.evaluator = Evaluator(driver, self.monitor, known)
        self.background = BackgroundMetrics()

    def run(self) -> Iterator[Step]:
        driver = self.driver
        self.monitor.observe(self.events.start)
        yield self.events.start, None
        yield from _without_state(self.events.initial_warnings())

        with self.background, driver.loaders:
            while driver.state.round < self.experiment.rounds and not self.monitor.verdict:
                previous_round = driver.state.round
                try:
                    # A warning about memory is passed on before the retry, which the system may kill.
                    yield from _without_state(driver.train(self.observe))
                    measurement = self.evaluator.measure()  # before the report, as it can still be cancelled
                except Interrupted as interruption:
                    yield from self.stopped(previous_round, keeps_state=not isinstance(interruption, Abandoned))
                    return
                except FloatingPointError as error:
                    yield from self.diverged(error)
                    return
                yield from self.report(measurement)
            yield from self.background.finish(driver.state)

        finished = Stopped(driver.state.round, "finished", self.monitor.verdict, samples=self.evaluator.final_samples())
        yield finished, driver.state

    def report(self, measurement: Measurement | None) -> Iterator[Step]:
        """The latest round's events, then its metrics. The state comes with the last of them."""
        state = self.driver.state
        *events, ended = self.events.latest_round()
        assert isinstance(ended, RoundEnded)
        yield from self.background.finish(None)  # of the previous round, whose state is gone
        yield from _without_state(self.events.fallback())

        phase_metrics, views = ({}, {}) if measurement is None else self.evaluator.phase_results(measurement)
        yield from _without_state(with_views(events, state.round, views))

        # The last event is held back for the state. It is `RoundEnded`, `Evaluated` or `Completed`.
        last: Event = ended
        metrics: dict[str, float | None] = {}
        if measurement is not None:
            yield last, None
            last = self.evaluator.evaluate(measurement, ended, phase_metrics)
            metrics = last.metrics
            if self.evaluator.schedule.includes_slow_metrics(self.driver.plan, state.round):
                self.background.begin(self.driver, self.evaluator.for_slow_metrics(measurement.tables))
        if self.observe or self.experiment.evaluate.keeps_best:
            yield last, None
            is_best = self.monitor.best_round == state.round
            last = Completed(state, ended, metrics, is_best, self.driver.uploads)

        # A checkpoint waits for the slow metrics. Under secret noise the next round does too, as it needs a checkpoint.
        yield last, None if self.background.pending else state
        if self.driver.plan.world.has_secret_noise:
            yield from self.background.finish(state)

    def stopped(self, number: int, keeps_state: bool) -> Iterator[Step]:
        """The end of a run that the user has stopped after round `number`."""
        state = self.driver.state if keeps_state else None
        yield from self.background.finish(state)
        event = Stopped(number, "stopped")
        if keeps_state:
            if evaluated := self.evaluator.skipped_evaluation():
                yield evaluated, None
            event = self.evaluator.with_final_tests(event)
        yield event, state

    def diverged(self, error: FloatingPointError) -> Iterator[Step]:
        state = self.driver.state
        yield from self.background.finish(state)
        message = str(error) or divergence_message(self.experiment, state.round + 1)
        yield Failed(state.round, message), state


def _without_state(events: Iterable[Event]) -> Iterator[Step]:
    return ((event, None) for event in events)
