"""Training an experiment with subsets of its clients, and keeping each result on disk."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import torch

from ..core.data.headline import Headline
from ..core.errors import BadInput, DiskProblem
from ..core.events import Evaluated, Failed, Stopped
from ..core.threads import on_one_thread, one_thread
from ..core.types import Interrupted, Stop
from ..core.user_code.fingerprint import fingerprint
from ..core.user_code.user_objects import code_versions, is_custom_class
from ..core.version import __version__
from ..engine.execution.executors import Executor
from ..engine.metrics.early_stopping import Monitor
from ..engine.metrics.evaluation import measure, readings, started
from ..engine.plan import begin, prepare
from ..experiments.experiment import Evaluation, Experiment
from ..experiments.no_effect import refuse_ineffective
from ..parts.distribute.broadcast import Broadcast
from ..parts.evaluate.accuracy import Accuracy
from ..runs.preparation import ready
from ..runs.report.headline_metric import headline_of
from ..runs.run_settings import settings
from ..runs.session import _events
from ..runs.store.private_folder import OWNER_ONLY, ignore_in_git, is_confidential, make_folder
from .shapley import Coalition

PER_CLIENT = ("mean_client", "worst_client", "best_client")


class Coalitions:
    """The final metric of an experiment in which only some clients train.

    A coalition differs from the experiment in `schedule.clients` alone, so the partition, the initial model and the
    test set stay the same. `values` holds the results so far, with None where training diverged. Each is appended to
    a file that is named after all that determines it, so a later call finds it and a changed experiment does not.
    """

    def __init__(self, e: Experiment, metric: str | None, higher_is_better: bool | None, folder: Path,
                 executor: Executor | None, device: str | None):
        self.plan, settled = ready(e, executor, device)
        refuse_ineffective(self.plan)
        if "clients" not in type(e.schedule).model_fields:
            raise BadInput(f"schedule = {e.schedule._title} selects its own clients, so it cannot train a "
                           "given coalition; use schedule=fl.Synchronous()")
        self.executor, self.device, self.players = executor, device, self.plan.world.eligible
        with one_thread():
            state = begin(self.plan)
            self.start = started(self.plan, state, settings(self.plan, settled))
            # Before training there are no personalised models: every client has the initial one.
            shared = e.model_copy(update={"distribute": Broadcast(), "personalise": None})
            tables = measure(replace(self.plan, experiment=shared), state)
        initial = {name: value for name, value in readings(e, tables, 0).metrics.items()
                   if value is not None and math.isfinite(value)}
        self.metric = self._metric(e, metric, higher_is_better, initial)
        self.values: dict[Coalition, float | None] = {(): initial[self.metric.column]}

        # A fraction of malicious clients would be drawn anew from each coalition.
        changes: dict = {"attack.malicious": tuple(self.plan.liars.tolist())} if e.attack is not None else {}
        if not e.evaluate.monitored:
            changes["evaluate.every"] = e.rounds
            if self.metric.column in Accuracy().read(tables):
                changes["evaluate.readings"] = (Accuracy(),)
        self.experiment = e.changed(**changes)
        shards = self.plan.world.shards
        samples = (shards.x, shards.y) if is_custom_class(e.task) and torch.is_tensor(shards.x) else ()
        key = fingerprint((self.experiment.changed(name="coalition").to_json(), code_versions(e), self.metric.column,
                           __version__, self.plan.world.device.type, samples))
        self.file = folder / f"{key[:20]}.jsonl"
        self._read()

    def check(self, coalition: Coalition) -> None:
        """Raise BadInput if the experiment is invalid with only these clients."""
        with self._naming(coalition), one_thread():
            prepare(self._of(coalition), replace(self.plan.world, eligible=coalition))

    def train(self, coalition: Coalition, stop: Stop) -> None:
        """Add a coalition to `values`. Raises Interrupted when `stop` says so."""
        value = None
        with self._naming(coalition):
            plan, executor = ready(self._of(coalition), self.executor, self.device)   # it may lack the attackers
            for event in on_one_thread(_events(plan, executor, stop)):
                if isinstance(event, Stopped) and event.reason != "finished":
                    raise Interrupted
                if isinstance(event, Evaluated):
                    value = event.metrics.get(self.metric.column, value)
                elif isinstance(event, Failed):
                    if len(coalition) == len(self.players):
                        raise BadInput(event.text.removesuffix(". Earlier rounds have been saved"))
                    value = None
        self.values[coalition] = value if value is not None and math.isfinite(value) else None
        try:
            make_folder(self.file.parent, is_confidential(self.experiment))
            if is_confidential(self.experiment):   # the folder may have been there before
                ignore_in_git(self.file)
                self.file.touch(OWNER_ONLY)
            with self.file.open("a", encoding="utf-8") as file:
                # The line break comes first, so that a line torn by a crash does not take this one with it.
                file.write("\n" + json.dumps({"clients": coalition, "value": self.values[coalition]}))
        except OSError as error:
            raise DiskProblem(f"{self.file} cannot be written: {error.strerror}; free up space, or choose another "
                              "folder with out=") from None

    def _of(self, coalition: Coalition) -> Experiment:
        return self.experiment.changed(**{"schedule.clients": coalition})

    @contextmanager
    def _naming(self, coalition: Coalition) -> Iterator[None]:
        try:
            yield
        except BadInput as error:
            if len(coalition) == len(self.players):
                raise
            way = ("Use method='leave-one-out', which trains only large coalitions" if len(coalition) < len(
                self.players) - 1 else "Use a method that can do without any one client")
            raise BadInput(f"the coalition of clients {list(coalition)!r:.80} cannot be trained. {way}, or follow "
                           f"this advice: {error}") from None

    def _read(self) -> None:
        """Damaged lines are skipped, and their coalitions trained again."""
        for line in self.file.read_bytes().splitlines() if os.path.isfile(self.file) else ():
            with suppress(ValueError, TypeError, KeyError, OverflowError):
                found = json.loads(line)
                if found["clients"] and (found["value"] is None or math.isfinite(found["value"])):
                    self.values[tuple(found["clients"])] = found["value"]

    def _metric(self, e: Experiment, name: str | None, higher: bool | None, initial: dict[str, float]) -> Headline:
        headline = headline_of(e.model_copy(update={"attack": None}), [self.start])
        if name is None and not headline.predicts:
            raise BadInput(f"the result of {e.name} is not a predictor, so it has no default metric to share among "
                           f"clients; set metric to one of {', '.join(initial)}")
        # A method's own headline may average over the participating clients, which differ between coalitions.
        headline = (None if name else e.task.headline()) or headline
        column = name or (headline.column if e.task.headline() else self.start.metric)
        if name is None and column == "perplexity":   # that of an untrained model would outweigh all differences
            column = "loss"
        if not isinstance(column, str) or column not in initial:
            raise BadInput(f"metric = {column!r:.60} has no value before training in this experiment; choose one of "
                           f"{', '.join(initial)}")
        if column in PER_CLIENT and e.own_models:
            raise BadInput(f"metric = {column!r} covers only the clients that train their personalised models, so "
                           f"coalitions cannot be compared by it; use {self.start.metric!r}")
        if higher is None and column == headline.column:
            higher = headline.higher_is_better
        if higher is None:
            try:
                higher = Monitor(Evaluation(monitor=column), [self.start]).sign > 0
            except BadInput:
                raise BadInput(f"metric = {column!r} has no known direction; pass higher_is_better") from None
        percent = (column == "accuracy" or column == headline.column and headline.scale == "percent"
                   or column in PER_CLIENT and self.start.metric == "accuracy")
        return Headline(column, column, higher_is_better=higher, scale="percent" if percent else "number")
