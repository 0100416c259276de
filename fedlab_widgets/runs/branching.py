"""Making a branch: a new run folder with its parent's first rounds, and the state from which it continues."""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from numbers import Integral
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..core.events import Branched, Checkpointed, Evaluated, Event, Failed, RoundEnded, Started, Stopped, Warned
from ..core.spec.part import parts_in
from ..core.spec.problem import refuse
from ..core.threads import one_thread
from ..core.types import RunState, Stop, never
from ..core.user_code.user_objects import UserObject
from ..engine.carry_over import carried, check_plans, check_settings
from ..engine.driver import Driver
from ..engine.execution.executors import Executor
from ..engine.metrics.early_stopping import Monitor
from ..engine.plan import Plan, begin
from ..engine.privacy.privacy_record import BRANCH, PrivacyRecord
from ..engine.recording.federation_record import federation_record
from ..experiments.editing import continued
from ..experiments.experiment import Experiment
from ..experiments.no_effect import ineffective
from .preparation import placed
from .store import event_log
from .store.extension import extended, with_same_noise
from .store.folder_lock import new_folder
from .store.folder_name import folder_for
from .store.lineage import branchings, changes_between, experiment_in
from .store.placement import last_settings
from .store.private_folder import is_confidential
from .store.run_folder import BEST, EVENTS, PARENT, SNAPSHOT, RunFolder
from .store.stored_run import StoredRun
from .store.supplied_objects import SLOTS, supplied

NOT_REPEATED = ("the parent's rounds were recomputed and differ from the recorded ones, as is usual on a GPU without "
                "deterministic=True, on other hardware, or after an edit of your code; the recorded results are kept, "
                "and the branch continues from the recomputed model")


class Lineage:
    """A recorded run, as far as it is needed to recover its state after any round.

    Args:
        folder: The run's folder, which is only read.
        events: Its events.
        latest: Its last settings.
        device: Where rounds are recomputed; by default where the run last was.
        objects: The user's objects that this process lacks, by slot.
    """

    def __init__(self, folder: RunFolder, events: Sequence[Event], latest: Experiment, device: str | None = None,
                 objects: Mapping[str, Any] | None = None) -> None:
        self.folder, self.events, self.latest, self.objects = folder, events, latest, objects or {}
        self.device = device or last_settings(events).get("device")
        self.repeated = True   # whether all recomputed rounds came out as recorded

    def experiment(self, round: int) -> Experiment:
        """The settings with which a round is trained."""
        e = experiment_in(round, self.latest, self.events)
        return supplied(self.folder, e, {slot: self.objects[slot] for slot in self.objects if _lacks(e, slot)}, True)

    def plan(self, round: int) -> tuple[Plan, Executor]:
        """The plan and the executor with which a round was trained."""
        known = [event for event in self.events if getattr(event, "round", 0) < round]
        return placed(self.experiment(round), known, device=self.device, here=True)

    def state(self, round: int, new: Plan, stop: Stop = never) -> RunState:
        """The state after a round, for the plan `new`: from a checkpoint if one precedes it, else from the start."""
        points = [event.round for event in branchings(self.events)]
        ended = {event.round: event for event in self.events if isinstance(event, RoundEnded)}
        plan, executor = self.plan(round)
        with one_thread():
            state = self._checkpoint(max(points, default=0), round, plan)
            if state is None:
                plan, executor = self.plan(1) if points else (plan, executor)
                state = begin(plan)
            if state.round < round and plan.experiment._has_secret_noise:
                raise BadInput(f"round {round} cannot be recomputed, because the run's noise is secret; use the last "
                               "round, or a simulation with secret_noise=False")
            while state.round < round:
                if state.round in points:
                    before, (plan, executor) = plan, self.plan(state.round + 1)
                    state = carried(state, before, plan)
                end = min([round, *(point for point in points if point > state.round)])
                driver = Driver(plan, state, executor, stop)
                with driver.loaders:
                    while state.round < end:
                        *_, last = driver.advance()
                        state, now, then = driver.state, last.fixed(), ended[driver.state.round].fixed()
                        self.repeated &= all(now[key] == then[key] for key in ("cohort", "update_norm", "train_loss"))
            return carried(state, plan, new)

    def _checkpoint(self, after: int, until: int, plan: Plan) -> RunState | None:
        for name in (SNAPSHOT, BEST):
            if (self.folder.path / name).is_file() and after < self.folder.checkpoint_round(name) <= until:
                state = self.folder.snapshot(begin(plan), name)
                if state is not None and state.round <= until:   # a run in progress may just have replaced it
                    return state
        return None


def _lacks(e: Experiment, slot: str) -> bool:
    """Whether a slot stands for an object of the user's that this process does not have."""
    part = getattr(e, slot)
    return any(isinstance(each, UserObject) and not each.available for each in (part, *parts_in(part)))


def with_changes(parent: StoredRun, round: int, changes: Mapping[str, Any],
                 device: str | None) -> tuple[Lineage, Experiment]:
    """The parent's lineage and the branch's settings. Objects that the record lacks are not changes."""
    events, stored = parent._folder.events(), parent._folder.experiment()   # anew: the run may have been continued
    latest = parent.experiment if parent.experiment == stored else stored
    done = max((event.round for event in events if isinstance(event, RoundEnded)), default=0)
    if isinstance(round, bool) or not isinstance(round, Integral) or not 1 <= round <= done:
        raise BadInput(f"round = {round!r:.40} is not valid: {parent.path} has recorded {done} rounds, and a branch "
                       "continues after one of them; to change the settings from the start, use fl.run")
    used = [experiment_in(at, latest, events) for at in (*(event.round for event in branchings(events)), done + 1)]
    objects = {slot: changes[slot] for slot in SLOTS if slot in changes and any(_lacks(e, slot) for e in used)}
    lineage = Lineage(parent._folder, events, latest, device, objects)
    changes = {path: value for path, value in changes.items() if path not in objects}
    base = lineage.experiment(round + 1)
    if base.is_private and "rounds" in changes:
        with suppress(BadInput):   # `create` says why a run cannot continue
            resized = with_same_noise if changes["rounds"] in range(base.rounds) else extended
            base = resized(base, changes["rounds"], events)   # keeps the noise of a target epsilon
    return lineage, continued(base, changes) if changes else base


def create(lineage: Lineage, round: int, new: Experiment, out: str | Path | None, by: str | None = None,
           numbered: bool = False, stop: Stop = never, **where: Any) -> tuple[RunFolder, Plan, RunState, Executor]:
    """Write a branch's folder, and return what `record` needs. `where` is as in `placed`.

    Raises:
        BadInput: If the run cannot continue with the settings `new`. No folder is made then.
        Interrupted: If `stop` returned True while rounds were recomputed.
    """
    old = lineage.experiment(round)
    check_settings(old, new)
    if new.rounds <= round:
        raise BadInput(f"rounds = {new.rounds} leaves nothing to train after round {round}; raise it, as in "
                       f"rounds={round + 10}, or branch at an earlier round")
    changes = changes_between(old, new)
    point = Branched(round, old.to_json(), changes, lineage.folder.path.name)
    known, later = _split(lineage.events, round, new.rounds)
    plan, executor = placed(new, known, stored=not changes.keys() - {"rounds"}, **where)
    if changes:
        refuse(problem for problem in ineffective(new, plan.world.clients) if problem.paths[0] in changes)
        check_plans(lineage.plan(round)[0], plan, round)
    states = {SNAPSHOT: lineage.state(round, plan, stop)}
    if new.evaluate.keeps_best and (best := Monitor(new.evaluate, known, new).best_round):
        states[BEST] = states[SNAPSHOT] if best == round else lineage.state(best, plan, stop)
    known.append(replace(point, federation=federation_record(plan)))
    if not lineage.repeated:
        known.append(Warned(round, NOT_REPEATED))
    # A branch without changes still differs from a parent that changed its settings later.
    differs = changes or not lineage.repeated or BRANCH in PrivacyRecord(old, lineage.events).caveats
    if differs and any(guarantee.spent for guarantee in PrivacyRecord(new, known).guarantees()):
        known.append(Warned(round, BRANCH.text, caveat=BRANCH.kind))

    def fill(draft: Path) -> None:
        folder = RunFolder(draft)
        folder.fill(new, by, near=lineage.folder.path)
        folder.write(EVENTS, map(event_log.line_of, known))
        folder.write(PARENT, map(event_log.line_of, later))
        for name, state in states.items():
            folder.keep(state, plan.world.layout, name)

    path = new_folder(folder_for(new, out), numbered or out is None, fill, is_confidential(new))
    return RunFolder(path), plan, states[SNAPSHOT], executor


def warn(known: Sequence[Event]) -> None:
    """Issue the warnings that `create` recorded."""
    for text in {NOT_REPEATED, BRANCH.text} & {e.text for e in known if isinstance(e, Warned)}:
        warnings.warn(text, stacklevel=3)


def _split(events: Sequence[Event], round: int, rounds: int) -> tuple[list[Event], list[Event]]:
    """The events that a branch of `rounds` rounds inherits, and the parent's results after them."""
    end = next((i for i, event in enumerate(events) if isinstance(event, Branched) and event.round >= round), None)
    known: list[Event] = []
    for event in events[:end]:
        at = getattr(event, "round", 0)
        extended = isinstance(event, Stopped) and event.detail and at < round   # early stopping began anew there
        if at <= round and (extended or not isinstance(event, (Stopped, Failed, Checkpointed))):
            known.append(replace(event, rounds=rounds) if isinstance(event, Started) else event)
    return known, [event for event in events if isinstance(event, (RoundEnded, Evaluated)) and event.round > round]
