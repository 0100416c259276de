"""Trains a lab's runs, one at a time, and enters them into its history."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.language import translate
from ...core.threads import aside
from ...engine.carry_over import CannotContinue
from ...experiments.experiment import Experiment
from ...runs.quick_try import cut
from .history import History
from .phase import AT_WORK, Phase
from .run_entry import RunEntry
from .run_options import FIRST_RUN_ONLY, WATCH_SECONDS, RunOptions
from .runner import Runner
from .settings.derivation import Choices

if TYPE_CHECKING:
    from .curves.training import Training

NUMBERED = re.compile(r"(\d+)-(?!\d\d-\d\dT)")  # run folders of a lab; others begin with a date


class Trainer:
    """Like the history, it outlives its lab, so that a run in progress goes on when the cell is run again.

    Attributes:
        current: The run in progress, until `advance` has seen it end.
        refused: Settings with which the last branch could not be made, and why.
        refused_round: The round from which it was to continue.
        last_curves: The latest training of curves. The next one waits for it, since they may share a folder.
    """

    def __init__(self, history: History, options: RunOptions, out: str | Path | None) -> None:
        self.history, self.options, self.out = history, options, out
        self.current: RunEntry | None = None
        self.refused: tuple[Experiment, CannotContinue] | None = None
        self.refused_round: int | None = None
        self.last_curves: Training | None = None
        self._queued: Callable[[RunEntry], object] | None = None  # starts the run that follows a baseline
        self._is_first = True
        self._is_labelled = True  # whether the folder of `current` has its name

    @property
    def is_on_baseline(self) -> bool:
        """Whether the run in progress is a baseline, with the experiment still to follow."""
        return self._queued is not None

    def start(
        self,
        e: Experiment,
        choices: Choices,
        baseline: tuple[str, Experiment] | None = None,
        paused: bool = False,
        name: str = "",
    ) -> None:
        """Start a run, after a labelled baseline unless that has been trained. By default its changes name it."""

        def launch(reference: RunEntry | None) -> None:
            runner = Runner(self._seconds() / e.rounds)
            runner.start(e, self.folder(e), paused=paused, numbered=True, **self.options.where(e))
            self._enter(entry := self.history.add(runner, choices, name, baseline=reference))
            if not (baseline and reference and reference.stem == translate(baseline[0])):
                self.history.name_origin(entry)

        trained = baseline and self.history.finished(cut(baseline[1]))
        if baseline is None or trained:
            launch(trained or None)
            return
        label, other = baseline
        runner = Runner()
        runner.start(other, self.folder(other), numbered=True, **self.options.where(other))
        self._enter(self.history.add(runner, label=translate(label)))
        self._queued = launch

    def branch(self, parent: RunEntry, round: int, e: Experiment, choices: Choices, label: str, paused: bool) -> None:
        """Continue a run that is at rest from a round, with other settings."""
        self.refused_round = round
        runner = Runner(self._seconds() / e.rounds)
        runner.branch(parent.runner, round, e, self.folder(e), paused, **self.options.where(e))
        self._enter(entry := self.history.add(runner, choices, label, baseline=parent))
        self.history.name_origin(entry)

    def resume(self, entry: RunEntry, e: Experiment, paused: bool = False) -> None:
        """Go on with a stopped run. Raises BadInput if the user's code in `e` is no longer the run's."""
        if edited := entry.edited_code(e.changed()):
            raise BadInput(
                f"This run cannot be resumed: {', '.join(edited)} changed since it started. Press Start for a new run."
            )
        if self.options.seconds != FIRST_RUN_ONLY:
            entry.runner.seconds_a_round = self.options.seconds / e.rounds
        if entry.runner.resume(paused, **self.options.where(e)):
            self.current, self.refused = entry, None

    def finish(self, reference: RunEntry, then: Callable[[RunEntry], object]) -> None:
        """Train a stopped reference to its end, at full speed like a baseline, and then call a function with it."""
        self.resume(reference, reference.experiment)
        reference.runner.seconds_a_round = 0.0
        self._queued = then if self.current else None

    def stop(self) -> None:
        """Stop the run in progress, and with a baseline also the experiment that would follow it."""
        self._queued = None
        if self.current:
            self.current.runner.stop()

    def halt(self) -> bool:
        """Stop, and wait for the checkpoint. False if the run does not end."""
        self._queued = None
        if self.current and not self.current.runner.halt():
            return False
        self.advance()
        return True

    def discard(self) -> None:
        """Stop the run in progress without waiting, and delete it. A resumed run was there before, and stays."""
        entry, self.current, self._queued = self.current, None, None
        if entry is not None:
            was_recorded = entry.runner.run is not None
            entry.runner.stop(grace=0)
            if not was_recorded:
                self.history.remove(entry)
                aside(_delete, entry.runner)

    def advance(self) -> RunEntry | None:
        """Follow the run in progress, and return it if it has ended since the last call."""
        if (entry := self.current) is None:
            return None
        runner, phase = entry.runner, entry.runner.phase
        if not self._is_labelled and entry.events:
            self._is_labelled = True
            self.history.store_label(entry)
        if phase in AT_WORK:
            return None
        queued, self.current, self._queued = self._queued, None, None
        if phase is Phase.IDLE:  # it was stopped or refused before it had a folder
            self.history.remove(entry)
            if isinstance(runner.error, CannotContinue):
                self.refused = entry.experiment, runner.error
        elif queued and phase is Phase.DONE:
            queued(entry)
        return entry

    def folder(self, e: Experiment) -> Path | None:
        """The next numbered folder; None for the default place."""
        if self.out is None:
            return None
        out = Path(self.out).expanduser()
        matches = [NUMBERED.match(path.name) for path in out.glob("*-*")]
        last = max((int(match[1]) for match in matches if match), default=0)  # not their count: some may be deleted
        return out / f"{last + 1:03d}-{e.name.replace(' ', '-')}"

    def _enter(self, entry: RunEntry) -> None:
        self.current, self.refused, self._is_labelled = entry, None, False

    def _seconds(self) -> float:
        """The least time of the next run. By default, only the first is slowed down for watching."""
        is_first, self._is_first = self._is_first, False
        return WATCH_SECONDS * is_first if self.options.seconds == FIRST_RUN_ONLY else self.options.seconds


def _delete(runner: Runner) -> None:
    runner.join()
    if runner.path:
        shutil.rmtree(runner.path, ignore_errors=True)
