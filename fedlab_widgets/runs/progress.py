"""A bar with the time left, in a terminal or a notebook."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from ..core.activity import Activity, watching
from ..core.events import Evaluated, Event, RoundEnded, Started
from ..core.text import span
from ..experiments.experiment import Experiment
from .report.primary_metric import PrimaryMetric

if TYPE_CHECKING:
    from rich.console import Console

LONG = 2.0   # seconds after which the bar shows the steps of a round
LOG_SECONDS = 60.0   # between two lines of progress in a file
NOTEBOOK_COLUMNS = 90   # rich assumes 115, which needs a scroll bar beside JupyterLab's file browser


def bar_console() -> Console:
    """A console for a progress bar that fills its width."""
    from rich.console import Console

    console = Console(stderr=True)
    if console.is_jupyter:
        console.width = min(console.width, NOTEBOOK_COLUMNS)
    return console


@contextmanager
def bar(experiment: Experiment, done: int, wanted: bool | None) -> Iterator[Callable[[Event], None]]:
    """A function that takes events and moves the bar; output that goes to a file gets lines of progress."""
    log = (lambda event: None) if wanted is False or is_shown(None) else _LogLines(experiment, done)
    if not is_shown(wanted):
        yield log
        return
    from rich import progress as rich
    from rich.table import Column
    from rich.text import Text

    text, activity, since = rich.TextColumn, Activity(), time.monotonic()

    class Note(rich.ProgressColumn):
        """The last evaluation, and the position within a round that takes long."""

        def render(self, task: rich.Task) -> Text:
            loops = activity.loops[:1] if time.monotonic() - since > LONG else []
            within = [f"{work} {done + 1}/{total}" for work, done, total in loops]
            return Text(", ".join(filter(None, [task.fields["note"], *within])))

    # The bar takes what the figures leave, so that none of them is cut off in a terminal of 80 columns.
    columns = (text("{task.description}"), rich.BarColumn(bar_width=None), rich.MofNCompleteColumn(),
               text("rounds, ETA"), rich.TimeRemainingColumn(), Note(Column(no_wrap=True)))
    with _progress(activity, *columns, console=bar_console()) as progress:
        task = progress.add_task(experiment.name, total=experiment.rounds, completed=done, note="")
        metric, by_client = PrimaryMetric(), False

        def draw(event: Event) -> None:
            nonlocal metric, by_client, since
            log(event)
            if isinstance(event, Started):
                metric = PrimaryMetric.of([event])
            elif isinstance(event, RoundEnded):
                progress.update(task, completed=event.round)
                since = time.monotonic()
            elif isinstance(event, Evaluated) and (value := event.metrics.get(metric.name)) is not None:
                note = _note(metric, value)
                by_client |= math.isnan(value) and experiment.own_models   # they see the test set only at the end
                if by_client:
                    note = f"mean client {metric.label} {metric.format(event.metrics.get('mean_client'))}"
                progress.update(task, note=note)

        yield draw
        progress.refresh()   # a notebook is not shown the end by itself


class _LogLines:
    """Prints the progress every `LOG_SECONDS`."""

    def __init__(self, experiment: Experiment, done: int):
        self._experiment, self._done = experiment, done
        self._began = self._printed = time.monotonic()
        self._metric, self._note = PrimaryMetric(), ""

    def __call__(self, event: Event) -> None:
        if isinstance(event, Started):
            self._metric = PrimaryMetric.of([event])
        elif isinstance(event, Evaluated) and (value := event.metrics.get(self._metric.name)) is not None:
            self._note = f"; after round {event.round}, {_note(self._metric, value)}"
        elif isinstance(event, RoundEnded):
            self._print_if_due(event.round)

    def _print_if_due(self, round: int) -> None:
        now, rounds = time.monotonic(), self._experiment.rounds
        if now - self._printed < LOG_SECONDS:
            return
        self._printed = now
        left = span((now - self._began) / max(round - self._done, 1) * (rounds - round))
        line = f"{self._experiment.name} {round}/{rounds} rounds, about {left} left{self._note}"
        print(line, file=sys.stderr, flush=True)


@contextmanager
def _progress(activity: Activity, *columns: Any, **options: Any) -> Iterator[Any]:
    """A bar that follows this thread's activity, with a line for each real site that the run waits for."""
    from rich.progress import Progress
    from rich.text import Text

    class WithSites(Progress):
        def get_renderables(self) -> Iterator[Any]:
            yield from super().get_renderables()
            yield from (Text(f"Waiting: {site} {cause}") for site, cause in activity.awaited.items())

    with WithSites(*columns, expand=True, **options) as progress, watching(activity):
        yield progress


def is_shown(wanted: bool | None) -> bool:
    return sys.stderr.isatty() or "ipykernel" in sys.modules if wanted is None else wanted


class TimeLeft:
    """The time that some runs still need, at the pace of the rounds trained from now on. Stored ones do not count."""

    def __init__(self, rounds: dict[Any, int]):
        self.rounds, self._planned = rounds, dict(rounds)   # `rounds` has what is left of each run that has not ended
        self.began, self._trained, self._pace = time.monotonic(), 0, 0.0

    def note(self, run: Any, event: Event | None) -> None:
        """Follow a run's events. None is its end."""
        if event is None:
            del self.rounds[run]
        elif isinstance(event, RoundEnded):
            self.rounds[run], self._trained = self._planned[run] - event.round, self._trained + 1
            self._pace = (time.monotonic() - self.began) / self._trained

    @property
    def seconds(self) -> float | None:
        return self._pace * sum(self.rounds.values()) if self._trained else None


@contextmanager
def runs_bar(name: str, runs: int, left: TimeLeft, wanted: bool | None) -> Iterator[Callable[[str], None]]:
    """A function that redraws a bar of runs with a note. A log file gets one line per run."""
    if not is_shown(wanted):
        yield lambda note: None
        return
    from rich import progress as rich

    console, text = bar_console(), rich.TextColumn
    columns = (text("{task.description}", markup=False), rich.BarColumn(bar_width=None), rich.MofNCompleteColumn(),
               text("runs{task.fields[note]}", markup=False))
    # In a notebook the result takes the place of the bar.
    with _progress(Activity(), *columns, console=console, transient=console.is_jupyter) as progress:
        task = progress.add_task(name, total=runs, completed=runs - len(left.rounds), note="")

        def draw(note: str) -> None:
            done = runs - len(left.rounds)
            note = f"; {note}" if left.seconds is None else f", about {span(left.seconds)} left; {note}"
            if done == runs:
                note = f", done in {span(time.monotonic() - left.began)}"
            elif done > progress.tasks[0].completed and not (console.is_terminal or console.is_jupyter):
                console.out(f"{name} {done}/{runs} runs{note}", highlight=False)
            progress.update(task, completed=done, note=note)

        yield draw


def _note(metric: PrimaryMetric, value: float) -> str:
    if metric.is_class_accuracy and math.isfinite(value + metric.baseline):
        return f"accuracy {value:.3f}, baseline {metric.baseline:.3f}"
    baseline = f", baseline {metric.format(metric.baseline)}" if math.isfinite(metric.baseline) else ""
    return f"{metric.label} {metric.format(value)}{baseline}"
