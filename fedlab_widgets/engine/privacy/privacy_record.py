"""What the parts of an experiment or run compute their privacy guarantees from."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.accounting.sample_account import SampleAccount
from ...core.data.client_data import Data
from ...core.events import Branched, Event, RoundEnded, Started, Warned
from ...core.messages import UPDATE
from ...core.spec.guarantee import REPEATED, SHARED_NOISE, SIDE_CHANNEL, WITHOUT_NOISE, Caveat, Guarantee
from ...core.spec.part import Part, parts_in
from ...core.spec.secrecy import can_keep_secret
from ...core.user_code.outside_state import ADVICE
from ...core.user_code.user_objects import implements
from ...core.version import REVISION, revision_of
from ...experiments.supplied import is_supplied
from ...parts.fairness.releases import demands_of, ledger_of, releases_of
from ...parts.local.unshared import can_omit_noise, stays_with_clients
from ...parts.partition.natural import Natural
from ...parts.schedule.planned_rounds import planned_rounds
from ..build_world import cpu_world, rows_of
from .coverage import TRAINING, with_coverage
from .file_protection import file_problems, has_file
from .planned_caveats import planned_caveats

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

ORDER = (*TRAINING, "encode", "fairness", "evaluate")   # differential privacy of the training first
BRANCH = Caveat(SHARED_NOISE, "ε covers this branch with the rounds before it, but not its parent's later rounds; both "
                              "draw the same noise, so releasing both can reveal far more than the sum of their ε")


class PrivacyRecord:
    """An experiment with the events of its run, if that has started. `Part.guarantees` receives it.

    The data are loaded only on request, because a stored run may be opened without them.

    Attributes:
        experiment: The experiment.
        events: The events so far.
        start: The event that started the run, or None if the experiment is only planned.
        ended: The `RoundEnded` events by round.
        rounds: The number of rounds that were run, or are planned.
        revision: The revision of training that the run began with.
        demands: What the fairness statistics ask of the privacy budget.
        has_secret_noise: Whether all mechanisms draw secret noise. For a run, its record says so.
    """

    def __new__(cls, experiment: Experiment, events: Sequence[Event] = ()) -> PrivacyRecord:
        """A run of an earlier revision is accounted for as it was trained, whoever asks."""
        if _revision(events) >= REVISION:
            return super().__new__(cls)
        from ...stored.earlier_privacy import EarlierPrivacyRecord

        return super().__new__(EarlierPrivacyRecord)

    def __init__(self, experiment: Experiment, events: Sequence[Event] = ()):
        self.experiment, self.events = experiment, events
        self.start = next((event for event in events if isinstance(event, Started)), None)
        self.ended = {event.round: event for event in events if isinstance(event, RoundEnded)}
        self.rounds = max(self.ended, default=0) if self.start else experiment.rounds
        self.revision = _revision(events)
        self.demands = demands_of(releases_of(experiment))
        self.has_secret_noise = "secret_noise" in self.start.settings if self.start else experiment._has_secret_noise

    def data(self) -> Data:
        """The task's data. Raises BadInput if this process does not have them."""
        return rows_of(self.experiment.task)

    @cached_property
    def clients(self) -> int:
        """The number of clients, from the record or the spec if possible."""
        e, stated = self.experiment, 0
        if e.partition.pools:
            return 1
        if is_supplied(e.task):
            task, partition = dict(e.task), dict(e.partition)
            evaluated = len(self.start.clients) if self.start else 0
            listed = task.get("clients", ()) if e.partition == Natural() else partition.get("indices", ())
            stated = len(listed) or partition.get("clients", 0) or evaluated * (evaluated < e.evaluate.clients)
        return stated or e.partition.count(self.data())

    def training_sizes(self) -> dict[int, int]:
        """Every client's number of training samples. Raises BadInput if that needs data which are missing."""
        if self.start is not None and self.start.pooled:
            return {0: self.start.pooled}
        if self.start is not None and len(self.start.clients) == self.clients:
            return {client["client"]: client["train"] for client in self.start.clients}
        return dict(enumerate(cpu_world(self.experiment, self.events, warm=False).shards.train.tolist()))

    def protected_counts(self) -> dict[int, int]:
        """The same, but in persons if DP-SGD protects those."""
        if not self.experiment.local.protects_persons:
            return self.training_sizes()
        if self.start is not None and self.start.settings.get("persons"):
            sizes = self.training_sizes()   # which the planned rounds need too
            return dict(zip(sizes, self.start.settings["persons"], strict=True))
        return dict(enumerate(cpu_world(self.experiment, warm=False).protected_counts.tolist()))

    @cached_property
    def repeated_rounds(self) -> list[int]:
        """The rounds that an earlier version trained again with other noise, each as often as that happened."""
        return [event.round for event in self.events if isinstance(event, Warned) and event.caveat == REPEATED]

    @cached_property
    def planned_rounds(self) -> Tensor | None:
        """Like `World.planned_rounds`."""
        e = self.experiment
        if e.local.optimiser_in_force.rounds_of_budget(e.rounds) is None:   # the sizes may be unknown
            return None
        if self.has_secret_noise and e.privatise is not None:   # its clients are sampled secretly
            return None
        return planned_rounds(e, torch.tensor([*self.training_sizes().values()]))

    def sample_account(self, private: Any, sizes: Tensor, client: int = 0) -> SampleAccount:
        """The account of DP-SGD's optimiser `private`, for clients of these sizes [N]."""
        return private.account(sizes, self.experiment.rounds, self.demands, self.planned_rounds, client=client)

    @property
    def masks_statistics(self) -> bool:
        """Whether secure aggregation also hides the statistics of fairness parts."""
        return True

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
            if self.demands:   # their noise follows from the target
                return ledger_of(e, self.clients)
            solved = {"noise_multiplier": noise, "epsilon": None} if "noise_multiplier" in dict(part) else {}
            part = part.model_copy(update=solved | {"delta": delta})
        return ledger_of(e.model_copy(update={"privatise": part}), self.clients)

    @property
    def protects_file(self) -> bool:
        """Whether secret noise would hide a row of the user's file, and not only a training sample."""
        return has_file(self.experiment) and not file_problems(self.experiment)

    def adds_no_noise(self, slot: str) -> bool:
        """Whether the mechanism in the slot "privatise" or "local" has nothing to add its noise to."""
        return not self._sends_update and (slot == "privatise" or self._omits_noise())

    def _omits_noise(self) -> bool:
        return stays_with_clients(self.experiment) and can_omit_noise(self.experiment.local)

    @cached_property
    def _sends_update(self) -> bool:
        e = self.experiment
        if not implements(e.distribute, "kept"):
            return True
        if self.start is None:
            return e.local.gives(cpu_world(e)).width > 0
        trained = [event for event in self.ended.values() if event.trips]
        return not trained or any(map(_update_bytes, trained))

    @cached_property
    def caveats(self) -> tuple[Caveat, ...]:
        """The recorded caveats. Those of a planned run, or of an earlier version's, are derived."""
        found = [*self._unrecorded_caveats()]
        for event in self.events:
            if isinstance(event, Warned) and (event.caveat or ADVICE in event.text):
                found.append(Caveat(event.caveat or SIDE_CHANNEL, event.problem))
            elif isinstance(event, Branched) and event.changes:
                found.append(BRANCH)
        return tuple(caveat for caveat in dict.fromkeys(found) if caveat.kind != WITHOUT_NOISE)   # see `with_coverage`

    def _unrecorded_caveats(self) -> Iterator[Caveat]:
        if self.start is None:
            yield from planned_caveats(self.experiment)

    def guarantees(self) -> tuple[Guarantee, ...]:
        """The guarantees of all parts, with what they cover and their caveats."""
        found = [self._completed(guarantee, part)
                 for part in parts_in(self.experiment) for guarantee in type(part).guarantees(part, self)]
        return tuple(sorted(found, key=lambda each: ORDER.index(each.slot) if each.slot in ORDER else len(ORDER)))

    def _completed(self, guarantee: Guarantee, part: Part) -> Guarantee:
        """A part's guarantee, with all that the part cannot know."""
        e = self.experiment
        caveats = tuple(caveat for caveat in self.caveats if guarantee.spent or caveat.kind == SIDE_CHANNEL)
        guarantee = replace(guarantee, slot="local" if part.slot == "correct" else part.slot, rounds=self.rounds,
                            caveats=caveats)
        if guarantee.spent is None:
            return guarantee
        if self.has_secret_noise and can_keep_secret(part):
            guarantee = replace(guarantee, seeded=False)
        if e.net.cached_backbone:
            public = "the samples on which the backbone was pretrained are public"
            guarantee = replace(guarantee, assumes=f"{guarantee.assumes}; {public}")
        if e.evaluate.monitored and not e.task.has_noisy_counts and guarantee.slot in TRAINING:
            choice = "but not the choice of the round, which used exact metrics"
            guarantee = replace(guarantee, covers=f"{guarantee.covers}, {choice}")
        return with_coverage(guarantee, self)

    def of_training(self) -> Guarantee | None:
        """The guarantee whose epsilon the history, the forecast and the trackers show."""
        return next((each for each in self.guarantees() if each.slot in TRAINING and each.spent), None)

    def scope(self) -> str:
        """What that epsilon bounds, as a phrase; "" without one."""
        if self.experiment.privatise is not None:
            return self.experiment.privatise.covers
        guarantee = self.of_training()
        return f"what a client's updates reveal about any one {guarantee.unit}" if guarantee else ""


def _revision(events: Sequence[Event]) -> int:
    return next((revision_of(event.settings) for event in events if isinstance(event, Started)), REVISION)


def _update_bytes(event: RoundEnded) -> int:
    return event.bytes_up if event.bytes_by_kind is None else event.bytes_by_kind["up"].get(UPDATE, 0)
