"""A run in a thread of the kernel: start, pause, step, stop. Handlers only set flags; the engine polls them."""

from __future__ import annotations

import math
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from ...core.activity import Activity, Loop, watching
from ...core.advice import advising
from ...core.errors import BadInput
from ...core.events import Event, Failed, RoundEnded, Stopped
from ...core.random import turns
from ...core.threads import aside, ending
from ...core.types import Interrupted, RunState
from ...core.user_code.user_errors import location, user_traceback
from ...core.user_code.user_objects import refreshed
from ...engine.carry_over import CannotContinue
from ...engine.execution.executors import Counted, Executor
from ...engine.plan import Plan, begin
from ...experiments.experiment import Experiment
from ...experiments.no_effect import refuse_ineffective
from ...runs.branching import Lineage, create
from ...runs.preparation import ready, reopened
from ...runs.quick_try import cut
from ...runs.run import Run
from ...runs.session import record
from ...runs.store.folder_name import folder_for
from ...runs.store.lineage import parent_events
from ...runs.store.replay import once
from ...runs.store.run_folder import RunFolder
from ...runs.store.run_list import find
from .phase import AT_WORK, Phase
from .settings.screen_advice import ON_SCREEN
from .settings.trial import USUAL

TICK = 0.02   # seconds between two looks at the flags while waiting
LONG = 1.0    # seconds from which on one wants to know how far a round is
GRACE = 2.0   # seconds after Stop in which a round may still finish its evaluation
PATIENCE = 60.0   # seconds that a branch or a fresh start waits for the run before it to stop
Opened = tuple[RunFolder, Plan, RunState, Executor]



class Runner:
    """One run, which is trained here or read from its folder. `events` grows while it goes; `run` is its record.

    seconds_a_round: the least time a round takes on the screen, so that a class can watch; 0 is full speed.
    """

    def __init__(self, seconds_a_round: float = 0.0):
        self.seconds_a_round = seconds_a_round
        self.phase = Phase.IDLE
        self.events: list[Event] = []
        self.run: Run | None = None
        self.experiment: Experiment = USUAL   # until it starts
        self.path: Path | None = None   # its folder, once it has one
        self.parent: list[Event] = []   # if that is a branch, the events of its parent
        self.error: BaseException | None = None
        self.problem = ""            # what went wrong, in words
        self.details = ""            # the traceback, for who asks
        self.user_frames = ""        # its frames in the user's code, which are shown at once
        self._thread: threading.Thread | None = None
        self._stop = self._pause = False
        self._steps = 0              # rounds still granted while paused
        self._boundary, self._began = False, 0.0
        self._done = 0, 0            # clients in the round at work, and of how many
        self._activity, self._deadline = Activity(self._overdue), math.inf

    @property
    def under_way(self) -> tuple[int, int]:
        """How many clients are done in a round that takes long, and of how many; (0, 0) in all others."""
        slow = self.phase is Phase.RUNNING and time.monotonic() - self._began > LONG
        return self._done if slow and self._done[0] < self._done[1] else (0, 0)

    @property
    def loops(self) -> list[Loop]:
        """The steps or batches in progress in a round that takes long, or before the first; else empty."""
        if self.phase is Phase.PREPARING:
            return self._activity.loops
        return self._activity.loops if self.phase is Phase.RUNNING and time.monotonic() - self._began > LONG else []

    @property
    def awaited(self) -> list[str]:
        """The real sites that the run is waiting for, each with its state."""
        return [f"{site} {cause}" for site, cause in self._activity.awaited.items()]

    @property
    def unfinished(self) -> bool:
        """Whether the run has a folder and rounds to go."""
        return self.phase in (Phase.STOPPED, Phase.FAILED) and self.run is not None

    @property
    def may_branch(self) -> bool:
        """Whether the run can be read back, now or once it is stopped."""
        if self.phase in AT_WORK:
            return self.phase in (Phase.RUNNING, Phase.PAUSED)
        return self.run is not None

    def start(self, experiment: Experiment, out: str | Path | None = None, device: str | None = None,
              paused: bool = False, executor: Executor | None = None, numbered: bool = False,
              **sizes: Any) -> None:
        """Begin a run in its own thread. numbered: take `out`-2 and so on if `out` exists. sizes: workers and chunk."""
        experiment = cut(experiment)

        def opened() -> Opened | None:
            current = refreshed(experiment)
            try:
                with watching(self._activity):   # a backbone's features can take minutes
                    plan, settled = ready(current, executor, device, **sizes)
            except Interrupted:
                self.phase = Phase.IDLE
                return None
            refuse_ineffective(plan)
            folder = RunFolder.create(folder_for(current, out), current, numbered=numbered or out is None)
            self.path = folder.path.resolve()
            return folder, plan, begin(plan), settled
        self._launch(experiment, opened, None, paused)

    def resume(self, paused: bool = False, **where: Any) -> bool:
        """Go on with the run in its folder, on this machine unless an executor says otherwise; False when there
        is nothing to go on with. where: as `reopened` takes it. Raises BadInput while somebody else writes there."""
        if self.run is None or not self.unfinished:
            return False
        run, folder = Run(self.run.path), RunFolder.open(self.run.path)   # anew: another cell may have gone on
        if len(run.rows) > sum(isinstance(event, RoundEnded) for event in self.events) or run.status == "finished":
            self.read(run, self.experiment)
        if not self.unfinished:
            return False
        if any(listed.state == "going on" for listed in find(run.path)):
            raise BadInput("This run was active a moment ago, perhaps in another notebook. Stop it there, or try again "
                           "in a minute.")
        self._launch(self.experiment, lambda: (folder, *reopened(folder, run.events, here=True, **where)), run, paused)
        return True

    def branch(self, parent: Runner, round: int, experiment: Experiment, out: str | Path | None = None,
               paused: bool = False, **where: Any) -> None:
        """Continue another run from a round with other settings. If refused, it ends in IDLE, with an `error`."""
        run, experiment = parent.run, cut(experiment)
        assert run is not None

        def opened() -> Opened | None:
            lineage = Lineage(RunFolder.open(run.path), Run(run.path).events, parent.experiment, where.get("device"))
            try:
                made = create(lineage, round, refreshed(experiment), out, None, True, lambda: self._stop or ending(),
                              here=True, **where)
            except (CannotContinue, Interrupted) as error:
                self.error = error if isinstance(error, CannotContinue) else None
                self.phase = Phase.IDLE
                return None
            self._take(Run(made[0].path))
            return made
        self._launch(experiment, opened, None, paused)

    def read(self, run: Run, experiment: Experiment | None = None) -> None:
        """Take up a recorded run. `experiment` is its own, with the user's objects."""
        self.experiment = experiment or run.experiment
        self._take(run._holding(self.experiment))
        self.user_frames = next((e.traceback or "" for e in reversed(run.events) if isinstance(e, Failed)), "")
        self.problem, self.error, self.details = run.reason or "", None, ""
        self.phase = {"finished": Phase.DONE, "failed": Phase.FAILED}.get(run.status, Phase.STOPPED)

    def _take(self, run: Run) -> None:
        events, self.parent = [*once(run.events)], [*once(parent_events(run._folder, run.events))]
        self.path = run.path.resolve()
        self.events, self.run = events, run

    def _launch(self, experiment: Experiment, opened: Callable[[], Opened | None], before: Run | None,
                paused: bool) -> None:
        self.run, self.error, self.problem, self.details, self.user_frames = before, None, "", "", ""
        self._stop, self._pause, self._steps, self._boundary = False, paused, int(paused), False
        self.experiment, self.phase, self._deadline = experiment, Phase.PREPARING, math.inf
        self._thread = aside(self._work, opened, name="fedlab run")

    @property
    def may_stop(self) -> bool:
        """Whether it can be paused or stopped."""
        return self.phase in AT_WORK and self.phase is not Phase.STOPPING

    def pause(self) -> None:
        """Pause, or go on."""
        if self.may_stop:
            self._pause = not self._pause
            self._steps = 0

    def step(self) -> None:
        """Pause after one more round."""
        self._pause = True
        self._steps += 1

    def stop(self, grace: float = GRACE) -> None:
        """Stop soon. The round may finish its evaluation within `grace` seconds."""
        if self.may_stop:
            self._stop, self.phase, self._deadline = True, Phase.STOPPING, time.monotonic() + grace

    def halt(self) -> bool:
        """Stop the run and wait for its checkpoint; False if it is still at work after `PATIENCE` seconds."""
        self.stop()
        self.join(PATIENCE)
        return self.phase not in AT_WORK

    def join(self, timeout: float | None = None) -> None:
        if self._thread is not None:
            turns.join(self._thread, timeout)

    @advising(ON_SCREEN)
    def _work(self, opened: Callable[[], Opened | None]) -> None:
        try:
            if (made := opened()) is None:
                return
            (folder, plan, state, executor), known = made, self.run.events if self.run else []
            if self.phase is Phase.PREPARING:
                self.phase = Phase.PAUSED if self._pause and not self._steps else Phase.RUNNING
            self._began, self._done = time.monotonic(), (0, 0)
            counted = Counted(executor, self._tell)
            events = record(folder, plan, state, counted, self._asked_to_stop, known)
            with watching(self._activity), closing(events):
                for event in once(events, known):
                    self.events.append(event)
                    self._boundary = self._boundary or isinstance(event, RoundEnded)
            self.run = Run(folder.path)._holding(self.experiment)
            last = self.events[-1]
            if isinstance(last, Failed):
                self.problem, self.user_frames, self.phase = last.text, last.traceback or "", Phase.FAILED
            else:
                finished = isinstance(last, Stopped) and last.reason == "finished"
                self.phase = Phase.DONE if finished else Phase.STOPPED
        except Exception as error:   # whatever a user's part raises: said in the lab, raised again by wait()
            self.error, self.details = error, traceback.format_exc()
            text = str(error) if isinstance(error, (BadInput, OSError)) else f"{type(error).__name__}: {error}"
            self.problem = f"{text.rstrip('.')}. {location(error)}" if location(error) else text
            self.user_frames = user_traceback(error) or (user_traceback(error.__cause__) if error.__cause__ else "")
            self.phase = Phase.FAILED

    def _tell(self, done: int, clients: int) -> None:
        self._done = done, clients

    def _overdue(self) -> bool:
        return time.monotonic() > self._deadline or ending()

    def _asked_to_stop(self) -> bool:
        """Polled by the engine between chunks and every few steps; here a run waits while it is paused or too fast."""
        self._stop = self._stop or ending()
        if self._boundary:   # a round has ended since the last look
            self._boundary = False
            self._steps = max(0, self._steps - 1)
            while not self._stop and time.monotonic() - self._began < self.seconds_a_round and not self._pause:
                _idle()
            self._hold()
            self._began = time.monotonic()
        self._hold()
        return self._stop

    def _hold(self) -> None:
        while self._pause and not self._steps and not (self._stop or ending()):
            self.phase = Phase.PAUSED
            _idle()
        if self.phase is Phase.PAUSED and not self._stop:
            self.phase = Phase.RUNNING


def _idle() -> None:
    """Wait a moment. The run may hold the random generators, which others can use meanwhile."""
    turns.give_way()
    time.sleep(TICK)
