"""What the parts of an experiment or run compute their privacy guarantees from."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from ..core.data.client_data import Data
from ..core.events import Event, RoundEnded, Started
from ..core.spec.guarantee import Guarantee
from ..core.spec.part import parts_in
from ..experiments.experiment import Experiment
from ..experiments.supplied import is_supplied
from ..parts.partition.natural import Natural
from .build_world import cpu_world, rows_of

ORDER = ("privatise", "local", "encode", "fairness", "evaluate")   # differential privacy of the training first


class PrivacyRecord:
    """An experiment with the events of its run, if that has started. `Part.guarantees` receives it.

    The data are loaded only on request, because a stored run may be opened without them.

    Attributes:
        experiment: The experiment.
        events: The events so far.
        start: The event that started the run, or None if the experiment is only planned.
        ended: The `RoundEnded` events by round.
        rounds: The number of rounds that were run, or are planned.
    """

    def __init__(self, experiment: Experiment, events: Sequence[Event] = ()):
        self.experiment, self.events = experiment, events
        self.start = next((event for event in events if isinstance(event, Started)), None)
        self.ended = {event.round: event for event in events if isinstance(event, RoundEnded)}
        self.rounds = max(self.ended, default=0) if self.start else experiment.rounds

    def data(self) -> Data:
        """The task's data. Raises BadInput if this process does not have them."""
        return rows_of(self.experiment.task)

    @cached_property
    def clients(self) -> int:
        """The number of clients, from the record or the spec if possible."""
        e, stated = self.experiment, 0
        if is_supplied(e.task):
            task, partition = dict(e.task), dict(e.partition)
            evaluated = len(self.start.clients) if self.start else 0
            listed = task.get("clients", ()) if e.partition == Natural() else partition.get("indices", ())
            stated = len(listed) or partition.get("clients", 0) or evaluated * (evaluated < e.evaluate.clients)
        return stated or e.partition.count(self.data())

    def training_sizes(self) -> dict[int, int]:
        """Every client's number of training samples. Raises BadInput if that needs data which are missing."""
        if self.start is not None and len(self.start.clients) == self.clients:
            return {client["client"]: client["train"] for client in self.start.clients}
        return dict(enumerate(cpu_world(self.experiment, self.events).shards.train.tolist()))

    @cached_property
    def ledger(self) -> Any:
        """The accountant of `privatise`, with the noise that the run used; None without a mechanism or noise."""
        e, part = self.experiment, self.experiment.privatise
        if part is None:
            return None
        if self.start is not None:
            noise, delta = self.start.settings.get("noise_multiplier"), self.start.settings.get("delta")
            if not noise or not delta:
                return None
            solved = {"noise_multiplier": noise, "epsilon": None} if "noise_multiplier" in dict(part) else {}
            part = part.model_copy(update=solved | {"delta": delta})
        known = e.participation(self.clients)
        return part.ledger(known.sampling, len(known.eligible), e.rounds)

    def guarantees(self) -> tuple[Guarantee, ...]:
        """The guarantees of all parts."""
        found = [replace(guarantee, slot="local" if part.slot == "correct" else part.slot, rounds=self.rounds)
                 for part in parts_in(self.experiment) for guarantee in type(part).guarantees(part, self)]
        return tuple(sorted(found, key=lambda each: ORDER.index(each.slot) if each.slot in ORDER else len(ORDER)))

    def of_training(self) -> Guarantee | None:
        """The guarantee whose epsilon the history, the forecast and the trackers show."""
        return next((each for each in self.guarantees() if each.slot in ORDER[:2] and each.spent), None)

    def scope(self) -> str:
        """What that epsilon bounds, as a phrase; "" without one."""
        if self.experiment.privatise is not None:
            return self.experiment.privatise.covers
        guarantee = self.of_training()
        return f"what a client's updates reveal about any one {guarantee.unit}" if guarantee else ""
