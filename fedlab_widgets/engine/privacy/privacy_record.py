"""What the parts of an experiment or run compute their privacy guarantees from."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from ...compat.revisions import REVISION, Change, revision_of
from ...core.data.client_data import Data
from ...core.events import Branched, Event, RoundEnded, Shown, Started, Warned
from ...core.spec.data_fields import Shape, shown
from ...core.spec.guarantee import (
    EXACT_COUNTS,
    FITTED,
    GIVEN,
    REPEATED,
    SHARED_NOISE,
    SIDE_CHANNEL,
    WITHOUT_NOISE,
    Caveat,
    Guarantee,
)
from ...core.spec.part import parts_in, paths_in
from ...core.spec.problem import Problem
from ...core.user_code.outside_state import ADVICE
from ...experiments.supplied import is_supplied
from ...parts.fairness.releases import demands_of, ledger_of, releases_of
from ...parts.net.base import Net
from ...parts.partition.natural import Natural
from ...parts.schedule.planned_rounds import planned_rounds
from ...parts.task.preprocessing import data_dependent_steps, statistics_fix
from ..build_world import cpu_world, rows_of, split_task, trained_task, trains_privately
from .file_caveat import file_caveat
from .unit_caveats import unit_caveats

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

ORDER = ("privatise", "local", "encode", "fairness", "evaluate")   # differential privacy of the training first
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
    """

    def __init__(self, experiment: Experiment, events: Sequence[Event] = ()):
        self.experiment, self.events = experiment, events
        self.start = next((event for event in events if isinstance(event, Started)), None)
        self.ended = {event.round: event for event in events if isinstance(event, RoundEnded)}
        self.rounds = max(self.ended, default=0) if self.start else experiment.rounds
        self.revision = revision_of(self.start.settings) if self.start else REVISION
        self.demands = demands_of(releases_of(experiment))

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
        """The rounds that a resumed run trained again with other noise, each as often as that happened."""
        return [event.round for event in self.events if isinstance(event, Warned) and event.caveat == REPEATED]

    @cached_property
    def planned_rounds(self) -> Tensor | None:
        """Like `World.planned_rounds`."""
        e = self.experiment
        if e.local.optimiser_in_force.rounds_of_budget(e.rounds) is None:   # the sizes may be unknown
            return None
        return planned_rounds(e, torch.tensor([*self.training_sizes().values()]), self.revision)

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

    @cached_property
    def caveats(self) -> tuple[Caveat, ...]:
        """The recorded caveats. Those of a planned run, or of an earlier version's, are derived."""
        recorded = self.start and Change.RECORDED_CAVEATS.applies_to(self.revision)
        found = [] if recorded else [*planned_caveats(self.experiment, self.revision)]
        if recorded and is_supplied(self.experiment.task) and not Change.UNIT_CAVEATS.applies_to(self.revision):
            found += unit_caveats(self.experiment)
        if recorded and not Change.FILE_CAVEAT.applies_to(self.revision):
            found += filter(None, [file_caveat(self.experiment)])
        if recorded and not Change.POOLED_CAVEAT.applies_to(self.revision):
            found += _pooling_caveats(self.experiment)
        for event in self.events:
            if isinstance(event, Warned) and (event.caveat or ADVICE in event.text):
                found.append(Caveat(event.caveat or SIDE_CHANNEL, event.problem))
            elif isinstance(event, Branched) and event.changes:
                found.append(BRANCH)
        return tuple(dict.fromkeys(found))

    def guarantees(self) -> tuple[Guarantee, ...]:
        """The guarantees of all parts, with their caveats."""
        found = [replace(guarantee, slot="local" if part.slot == "correct" else part.slot, rounds=self.rounds)
                 for part in parts_in(self.experiment) for guarantee in type(part).guarantees(part, self)]
        found = [replace(each, caveats=tuple(c for c in self.caveats if each.spent or c.kind == SIDE_CHANNEL))
                 for each in found]
        if self.experiment.net.cached_backbone:
            public = "the samples on which the backbone was pretrained are public"
            found = [replace(each, assumes=f"{each.assumes}; {public}") if each.spent else each for each in found]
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


def repetitions(known: Sequence[Event], checkpoint: int) -> Iterator[Warned]:
    """For a run with secret noise, the charge for each recorded round that its checkpoint lacks."""
    last = max((event.round for event in known if isinstance(event, (RoundEnded, Shown))), default=0)
    earlier = [event.round for event in known if isinstance(event, Warned) and event.caveat == REPEATED]
    for round in range(checkpoint + 1, last + 1):
        yield Warned(round, f"round {round} had no checkpoint, and is trained again with new noise; ε counts it "
                            f"{2 + earlier.count(round)} times, and its first metrics are kept", caveat=REPEATED)


def _pooling_caveats(e: Experiment) -> Iterator[Caveat]:
    if e.distribute.pools and e.privatise is not None:
        text = "centralised training sends no update, so privatise adds no noise and its ε does not hold for the model"
        yield Caveat(WITHOUT_NOISE, Problem(text, "set privatise to None, and use DP-SGD instead", "privatise"))


def planned_caveats(e: Experiment, revision: int) -> Iterator[Caveat]:
    """What reaches private training without noise. The built-in datasets are published, and so are their statistics."""
    if not trains_privately(e):
        return
    yield from _pooling_caveats(e)
    yield from unit_caveats(e)
    steps = dict(data_dependent_steps(e.task)) if is_supplied(e.task) else {}
    if unprotected := file_caveat(e):   # it names these statistics too
        steps = {name: content for name, content in steps.items() if not name.endswith("statistics")}
        yield unprotected
    if "sample counts" in steps:
        yield _public(steps["sample counts"], "each site joins with --noisy-counts, which needs classes", EXACT_COUNTS)
    if "feature statistics" in steps and e.local.protected_unit != "label" and not e.net.undoes_feature_scaling:
        yield _public(f"the feature statistics ({steps['feature statistics']})",
                      statistics_fix(e.task, "feature statistics"))
    if "labels and groups" in steps and e.local.protected_unit == "label" and dict(e.task).get("stratified"):
        yield _public("which samples are held out, although a random split is stratified by their labels")
    if "target statistics" in steps and not e.net.own_task:
        source = "training" if trained_task(e, revision) == split_task(e) else "test"
        yield _public(f"the target statistics of the {source} set", statistics_fix(e.task, "target statistics"))
    if "item catalogue" in steps:
        yield _public(steps["item catalogue"])
    if is_supplied(e.task) and (count := e.net.public_rows + e.local.common_rows):
        yield _public(f"up to {count:,} training samples, which are set aside and used without noise")
    nets = [part for part in parts_in(e) if isinstance(part, Net)]
    yield from (_public(net._fitted_to_clients) for net in nets if net._fitted_to_clients)
    given = [f"{path}.{name}" for path, part in paths_in(e) if part.slot not in ("task", "partition", "evaluate")
             for name, field in type(part).model_fields.items()
             if not field.repr and isinstance(shown(getattr(part, name), type(part), name), Shape)]
    objective = getattr(e.task, "objective", None)
    if objective and objective.available and isinstance(loss := objective.value.loss, nn.Module) and [*loss.buffers()]:
        given.append("the loss's class weights")
    yield from (Caveat(GIVEN, f"ε treats {what} as public: never take them from the data") for what in given)


def _public(what: str, fix: str = "", kind: str = FITTED) -> Caveat:
    return Caveat(kind, Problem(f"ε treats as public {what}", fix and f"to avoid this, {fix}"))
