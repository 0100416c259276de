"""Trains a run's local-only and centralised baselines in the background, once for all its clients."""

from __future__ import annotations

import json
import tempfile
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from statistics import fmean, median_low
from typing import Any

from ...core.errors import BadInput
from ...core.events import RoundEnded
from ...core.language import translate
from ...core.threads import aside, ending
from ...core.user_code.user_objects import has_changed
from ...experiments.experiment import Experiment
from ...runs.comparison.record import Record
from ...runs.run import Run
from ...runs.store.run_folder import SPEC
from ...stored.migration import migrated
from ..state.baselines import without_federation
from ..state.phase import AT_WORK, Phase
from ..state.runner import TICK, Runner
from ..state.settings.partition_preview import Preview
from ..state.settings.user_code import outdated_names
from .common_test_set import scores_on_test_set
from .join_results import Outcome

UNASKED_SECONDS = 20.0  # longer training waits for a click
FORWARD_SHARE = 1 / 3  # of the time of a training step
KEPT = 16  # baselines in memory


@dataclass
class Training:
    """The baselines that one run lacks, and how their training stands."""

    settings: Experiment  # of that run
    experiments: list[Experiment]
    seconds: float
    problem: str = ""
    is_busy: bool = False
    stop: threading.Event = field(default_factory=threading.Event)


class ClientBaselines:
    """Keeps baselines by their settings, so runs that differ only in their method or attack share them.

    They train in temporary folders, which leave no entry among the runs and no copy of the user's data.

    Args:
        where: Gives the device or cluster.
        changed: Called when training begins or ends.
    """

    def __init__(self, where: Callable[[], dict[str, Any]], changed: Callable[[], None]) -> None:
        self._where = where
        self._changed = changed
        self._outcomes: dict[str, Outcome] = {}
        self._training: Training | None = None

    def of(self, run: Run) -> list[Outcome] | Training:
        """The local-only and the centralised outcome, or else their training, which starts if it is short.

        Raises BadInput, with a sentence for the user, if the run has no such baselines.
        """
        e = run.experiment
        baselines = without_federation(e)
        if not baselines:
            raise BadInput(translate("These settings have no local-only and centralised baselines to compare with."))
        outcomes = [self._known(baseline, run.path.parent) for baseline in baselines]
        missing = [baseline for baseline, outcome in zip(baselines, outcomes, strict=True) if not outcome]
        if not missing:
            return [outcome for outcome in outcomes if outcome]
        if outdated_names(e) or has_changed(e):
            raise BadInput(translate("The model's code or files have changed since this run was trained."))
        if self._training is None:
            self._training = Training(e, missing, sum(_seconds(run, baseline) for baseline in missing))
            if self._training.seconds <= UNASKED_SECONDS:
                self.toggle()
        return self._training

    def toggle(self) -> None:
        """Start the training, or cancel it."""
        training = self._training
        if training is None:
            return
        if training.is_busy:
            training.stop.set()
            return
        training.stop.clear()
        training.problem = ""
        training.is_busy = True
        aside(self._train, training)
        self._changed()

    def stop_unless(self, run: Run | None) -> None:
        """Give up the training for any other run, so that it does not slow down the next one."""
        if self._training and (run is None or self._training.settings != run.experiment):
            self._training.stop.set()
            self._training = None

    def _known(self, e: Experiment, folder: Path) -> Outcome | None:
        key = _key(e.to_json())
        outcome = self._outcomes.pop(key, None) or _stored(key, folder)
        if outcome:
            self._outcomes[key] = outcome  # now the most recently used
        for old in list(self._outcomes)[:-KEPT]:
            del self._outcomes[old]
        return outcome

    def _train(self, training: Training) -> None:
        try:
            while training.experiments and (outcome := self._trained(training.experiments[0], training.stop)):
                self._outcomes[_key(training.experiments.pop(0).to_json())] = outcome
        except (BadInput, OSError) as error:
            training.problem = str(error)
        finally:
            training.is_busy = False
            self._changed()

    def _trained(self, e: Experiment, stop: threading.Event) -> Outcome | None:
        runner = Runner()
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
            runner.start(e, Path(folder) / "baseline", **self._where())
            while runner.phase in AT_WORK:
                if stop.is_set() or ending():
                    runner.stop()
                runner.join(TICK)
            if runner.phase is Phase.FAILED:
                raise BadInput(runner.problem)
            return _outcome(runner.run) if runner.phase is Phase.DONE and runner.run else None


def client_count(e: Experiment) -> int:
    """The number of clients, even where the data decide it."""
    return len(Preview.of(e).sizes)


def _key(spec: str | bytes) -> str:
    return json.dumps(migrated(json.loads(spec)) | {"name": ""}, sort_keys=True)


def _outcome(run: Run) -> Outcome:
    return Outcome(Record.of(run), scores_on_test_set(run))


def _stored(key: str, folder: Path) -> Outcome | None:
    """A finished run with these settings. A branch is none, since it began with others."""
    for spec in folder.glob(f"*/{SPEC}"):
        with suppress(BadInput, OSError, ValueError, TypeError):
            if _key(spec.read_bytes()) != key:
                continue
            run = Run(spec.parent)
            if run.status == "finished" and not run.branch_points:
                return _outcome(run)
    return None


def _seconds(run: Run, baseline: Experiment) -> float:
    """A rough time from the run's own. A baseline trains all clients in every round, and tests each of its models."""
    record = Record.of(run)
    rounds = [event for event in run.events if isinstance(event, RoundEnded)]
    per_round = median_low(event.seconds for event in rounds)  # the first round and paused ones take longer
    per_client = per_round * len(rounds) / max(rounds[-1].trips, 1)
    per_sample = per_client / max(fmean(client["train"] for client in record.start.clients), 1)
    models = 1 if baseline.distribute.pools else len(record.start.clients)
    tested = models * record.start.test_rows * len(record.evaluations)
    return per_client * client_count(run.experiment) * len(rounds) + FORWARD_SHARE * per_sample * tested
