"""The runs of a sweep in a thread of the kernel: start, stop, go on. Handlers only set flags; the engine polls them."""

from __future__ import annotations

import threading
from collections.abc import Iterator

from ...core.errors import BadInput
from ...core.events import Event, RoundEnded, Stopped
from ...core.random import turns
from ...core.threads import aside, ending
from ...runs import parallel
from ...runs.progress import TimeLeft
from ...runs.run import Run
from ...studies.failures import is_retried
from ...studies.sweep import Grid, Read, announce
from ...studies.sweep_tuning import Search
from .phase import AT_WORK, Phase

Job = tuple[tuple[str, ...], int]   # the names of a cell, and a seed


class SweepRunner:
    """The runs of a `Grid`. `rows` grows as they end, `now` is the oldest one at work and its round.

    What is in the folder already is read first, on `look`; a run that was stopped in the middle goes on at the next
    `start`. read: as in `sweep`. after: a runner of the same folder that was told to stop, and is waited for.
    With a `search`, its trials come first and `grid` then takes the chosen values. `stage` is the grid at work, and
    `ended` has its rows.
    """

    def __init__(self, grid: Grid, read: Read | None = None, after: SweepRunner | None = None,
                 search: Search | None = None):
        self.read, self.after, self.phase = read, after, Phase.IDLE
        self.rows: dict[Job, dict] = {}
        self.grid = grid
        self.plan(grid, search)
        self.now: tuple[Job, int] | None = None
        self.trained, self.share = 0, 0.0   # runs of this sitting, and how much of those at work is done
        self.problem = ""                   # what ended it, in words
        self.thread: threading.Thread | None = None
        self._lock = threading.Lock()
        self._stop = self._train = False
        self._left, self._rounds = TimeLeft({}), dict[Job, int]()   # of the runs at work

    def plan(self, grid: Grid, search: Search | None) -> None:
        """Take up another form of the sweep while at rest. Results stay only if their folder does."""
        self.rows = {job: row for job, row in self.rows.items()
                     if search is None and grid.folder(*job) == self.grid.folder(*job)
                     and not is_retried(row["status"], row["reason"])}
        self.grid, self.search, self.doubts = grid, search, list[str]()
        self.stage, self.ended = (search.trials(grid).refreshed(), {}) if search else (grid, self.rows)

    @property
    def tuning(self) -> bool:
        return self.stage is not self.grid

    @property
    def can_retry(self) -> bool:
        """Whether a run or a trial has failed without diverging."""
        trials = self.grid.tuned.trials
        rows = [*self.rows.values(), *(() if trials is None else trials.to_dict("records"))]
        return any(is_retried(row["status"], row["reason"]) for row in rows)

    def look(self) -> bool:
        """Read the runs that are there already, and train none."""
        return self._start(train=False)

    def start(self) -> bool:
        """Train what is missing, in a thread of its own; False when that is at work already."""
        return self._start(train=True)

    def stop(self) -> None:
        """What has ended stays; the run at work is dropped at its last whole round, from where it can go on."""
        with self._lock:
            if self.phase in AT_WORK:
                self._stop, self.phase = True, Phase.STOPPING

    def join(self, timeout: float | None = None) -> None:
        if self.thread is not None:
            turns.join(self.thread, timeout)

    @property
    def left(self) -> float | None:
        """Seconds until all runs have ended, if they take as long as those so far; None before one can tell."""
        return self._left.seconds if self.phase is Phase.RUNNING else None

    def _start(self, train: bool) -> bool:
        with self._lock:
            if self.phase is Phase.PREPARING and train > self._train:   # it looks, and will train then
                self._train = True
                return True
            if self.phase in AT_WORK:
                return False
            self.phase, self._stop, self._train, self.problem = Phase.PREPARING, False, train, ""
            self.thread = aside(self._work, name="fedlab sweep")
            return True

    def _work(self) -> None:
        try:
            if self.after is not None:
                self.after.join()
            while True:
                self.doubts = [*self.grid.tuned.doubts, *self.stage.reuse.doubts]
                for job in self._missing():
                    # A candidate that always fails must not hide the results from somebody who only looks.
                    if (its := self.stage.ended(*job, retry=self._train or not self.tuning)) is not None:
                        self._add(job, its)
                if not self._chosen():
                    if self._turn(Phase.IDLE) is not Phase.RUNNING:
                        return
                    announce(self.grid, self.search, None if self.tuning else self.grid)
                    self.trained, self._rounds = 0, {}
                    self._left = TimeLeft({job: self.stage.cells[job[0]].rounds for job in self._missing()})
                    self.stage.train(self._missing(), self._here, self._note, lambda: self._stop or ending())
                    if not self._chosen():
                        self._turn(Phase.STOPPED)
                        return
        except Exception as error:   # noqa: BLE001  (nobody sees what a thread raises)
            self.problem = str(error) if isinstance(error, (BadInput, OSError)) else f"{type(error).__name__}: {error}"
            self._turn(Phase.FAILED)

    def _chosen(self) -> bool:
        """Go on from the trials to the reported runs, if all trials have just ended."""
        if self.search is None or not self.tuning or len(self.ended) < len(self.stage.runs):
            return False
        tuned = self.search.applied(self.grid, [*self.ended.values()])
        if self._train:
            announce(self.grid, self.search, tuned)
        self.now, self.grid, self.stage, self.ended = None, tuned, tuned, self.rows
        return True

    def _add(self, job: Job, run: Run) -> None:
        self.ended[job] = self.stage.row(*job, run, None if self.tuning else self.read,
                                         store=self._train and not self.tuning)

    def _turn(self, phase: Phase) -> Phase:
        """Into another phase, or one that fits better: training where it was asked for, done where nothing is left."""
        with self._lock:
            if phase is not Phase.FAILED and len(self.rows) == len(self.grid.runs):
                phase = Phase.DONE
            elif phase is Phase.IDLE and self._stop:
                phase = Phase.STOPPED
            elif phase is Phase.IDLE and self._train:
                phase = Phase.RUNNING
            self.phase, self.now, self.share = phase, None, 0.0
            return phase

    def _missing(self) -> Iterator[Job]:
        """What has not ended yet, until somebody presses Stop."""
        for job in self.stage.runs:
            if self._stop:
                return
            if job not in self.ended:
                yield job

    def _note(self, job: parallel.Job, event: Event | None) -> None:
        """Follow a run's progress. None is its end."""
        self._left.note(job.name, event)
        if event is None:
            self._add(job.name, Run(job.path))
            self._rounds.pop(job.name, None)
            self.trained += 1
        elif isinstance(event, RoundEnded):
            self._rounds[job.name] = event.round
        self.now = next(iter(self._rounds.items()), None)
        self.share = sum(done / self.stage.cells[names].rounds for (names, _), done in self._rounds.items())

    def _here(self, job: parallel.Job, workers: int | None) -> None:
        """Train a run in this thread. One that fails has ended, whatever it raised: the next may work."""
        if self._stop:
            return
        self._rounds, self.now, last = {job.name: 0}, (job.name, 0), None
        try:
            for last in self.stage.events(job.name[0], job.seed, lambda: self._stop, workers):
                self._note(job, last)
        except Exception:
            if not job.path.exists() or Run(job.path).status != "failed":   # it never began, or could not be recorded
                raise
        if not isinstance(last, Stopped) or last.reason == "finished":
            self._note(job, None)
