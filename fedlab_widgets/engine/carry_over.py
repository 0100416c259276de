"""Continuing from a run's state with other settings: which changes are possible, and which state is kept."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import torch
from torch import Tensor

from ..core.errors import BadInput
from ..core.language import translate
from ..core.spec.part import Part, paths_in
from ..core.types import ClientTable, PartState, RunState, chunks_of
from ..experiments.editing import continued
from ..experiments.experiment import Experiment
from ..experiments.paths import value_at
from ..experiments.supplied import display_name
from ..parts.fairness.releases import demands_of, releases_of
from .architectures.plans import CLOCKS, MixedPlan
from .plan import Plan, begin
from .privacy.privacy_record import PrivacyRecord

# These decide the model, the clients and their samples.
FIXED = ("task", "net", "partition", "seed", "precision", "evaluate.validation", "evaluate.clients",
         "evaluate.hash_split")
ONE_NOISE_LEVEL = ("ε is computed for one noise level, so neither the noise nor a target ε or its number of rounds can "
                   "change")
ROWS = 16         # client states that are written at a time
LARGEST = 2**32   # bytes of them


class CannotContinue(BadInput):
    """A change that needs a new run. `reason` says why, without the fix."""

    def __init__(self, reason: str, setting: str) -> None:
        self.reason = translate(reason, setting=setting)
        super().__init__(f"this run cannot be branched: {reason.format(setting=setting)}; start a new run with "
                         "fl.run(run.experiment.changed(...))")


def check_settings(old: Experiment, new: Experiment) -> None:
    """Raise CannotContinue for the changes that can be refused without loading the data."""
    if old.task.at_sites:
        raise CannotContinue("real sites keep their state only for the experiment that they approved", "task")
    if old._has_secret_noise or new._has_secret_noise:
        raise CannotContinue("a branch recomputes rounds, which secret noise rules out", "local")
    if old.local.protects_persons != new.local.protects_persons:
        raise CannotContinue("the trained model and its clients depend on {setting}", "local")
    for path in FIXED:
        if value_at(old, path) != value_at(new, path):
            raise CannotContinue("the trained model and its clients depend on {setting}", path)
    if old.schedule != new.schedule and not (old.schedule.in_step and new.schedule.in_step):
        raise CannotContinue("updates that are in transit depend on {setting}", "schedule")
    if new.rounds > (old.local.optimiser_in_force.rounds_of_budget(old.rounds) or new.rounds):
        raise CannotContinue(ONE_NOISE_LEVEL, "rounds")
    old, new = with_budget_rounds(old), with_budget_rounds(new)
    if old.rounds != new.rounds and any(part.depends_on_rounds() for _, part in paths_in(old)):
        raise CannotContinue("the rounds so far depend on {setting}", "rounds")
    before, after = _mechanisms(old), _mechanisms(new)
    for path in (*before, *after):
        if before.get(path) != after.get(path):
            raise CannotContinue("one privacy guarantee must cover the whole run, so {setting} cannot change", path)


def with_budget_rounds(e: Experiment) -> Experiment:
    """The same experiment, in which noise that is calibrated for its rounds stays the same if their number changes."""
    for path, part in paths_in(e):
        settings = dict(part)
        open_ended = part.protected_unit and settings.get("budget_rounds", 0) is None
        if open_ended and (settings.get("epsilon") or demands_of(releases_of(e))):
            e = continued(e, {f"{path}.budget_rounds": e.rounds})
    return e


def _mechanisms(e: Experiment) -> dict[str, Any]:
    """The parts that give a guarantee, without the settings that epsilon does not depend on.

    Noise is scaled by the clipping norm of its own round, unless it is constructed for all rounds together. The amount
    of noise of `privatise` may be stated in two ways, so it is compared once it is calibrated.
    """
    found = {}
    for path, part in paths_in(e):
        if part.protected_unit:
            free = {"lr"} if part.depends_on_rounds() else {"lr", "clip"}
            free.add("base_optimiser")   # it is compared under its own path
            if path == "privatise" and "noise_multiplier" in dict(part):
                free |= {"epsilon", "noise_multiplier"}
            found[path] = type(part), {name: value for name, value in part if name not in free}
    return found


def check_plans(old: Plan, new: Plan, round: int) -> None:
    """Raise CannotContinue unless a run of `old` can continue as `new` after a round."""
    a, b = old.experiment, new.experiment
    check_settings(a, b)
    if a.local.common_rows != b.local.common_rows:
        raise CannotContinue("the trained model and its clients depend on {setting}", "local")
    if old.meant.blocks[0].kind != new.meant.blocks[0].kind or a.local.sends_answers != b.local.sends_answers:
        raise CannotContinue("with this {setting}, clients send another kind of update", "local")
    if old.world.sent != new.world.sent or a.distribute.keeps_models != b.distribute.keeps_models:
        raise CannotContinue("with this {setting}, other layers stay on the clients", "distribute")
    for one, other in zip(old.architectures, new.architectures, strict=True):
        check_plans(one, other, round)
    if not a.schedule.in_step and (old.world.traffic != new.world.traffic or old.space != new.space):
        raise CannotContinue("updates that are in transit depend on {setting}", "network, local, encode")
    if a.is_private:
        _check_epsilon(old, new, round)


def _check_epsilon(old: Plan, new: Plan, round: int) -> None:
    """Every accountant takes all rounds to be alike, so whatever it is told must stay the same."""
    a, b = old.experiment, new.experiment
    before, after = (PrivacyRecord(e.model_copy(update={"rounds": a.rounds})).guarantees() for e in (a, b))
    same = {"schedule": a.schedule == b.schedule or not any(each.spent for each in before)}
    if any(each.slot == "evaluate" for each in before):   # the last round is evaluated even off the interval
        same["evaluate"] = a.evaluate == b.evaluate and (a.rounds == b.rounds or not a.rounds % a.evaluate.every)
    if demands_of(old.world.releases) or demands_of(new.world.releases):   # they have a share of the budget
        same |= {"fairness": a.fairness == b.fairness, "rounds": a.rounds == b.rounds}
        same["privatise.epsilon"] = old.ledger == new.ledger
    if a.privatise is not None:
        noise = [getattr(plan.ledger, "noise_multiplier", None) for plan in (old, new)]
        if noise[0] != noise[1]:
            raise CannotContinue(ONE_NOISE_LEVEL, "privatise")
        same["local"] = old.meant == new.meant
        same["aggregate"] = a.aggregate.sensitivity == b.aggregate.sensitivity
        same["privatise"] = _fits(begin(old).memory["privatise"], begin(new).memory["privatise"], exactly=True)
    changed = [setting for setting, holds in same.items() if not holds]
    if not changed and (before != after or any(one.epsilon_after(round) != other.epsilon_after(round)
                                               for one, other in zip(before, after, strict=True))):
        changed = [slot for slot, part in b if part != getattr(a, slot)]
    if changed:
        raise CannotContinue("ε would not be valid for the whole run if {setting} changed", ", ".join(changed))


def carried(state: RunState, old: Plan, new: Plan) -> RunState:
    """The state of a run of `old`, for `new`. It shares tensors with `state`.

    An unchanged part keeps its state if the shapes still fit. A part with other settings keeps it if those do not
    affect its initial state. Any other part starts as it would in a new run from the current global model.
    """
    if dict(old.experiment) == dict(new.experiment):
        return state
    was, blank = begin(old), begin(new)
    if isinstance(new, MixedPlan):
        changed = {slot: blank.memory[slot] for slot in CLOCKS
                   if getattr(old.experiment, slot) != getattr(new.experiment, slot)}
        return new.joined(replace(state, memory=state.memory | changed), {
            a.kind: carried(a.state_in(state), a, b)
            for a, b in zip(old.architectures, new.architectures, strict=True)})
    fresh = begin(replace(new, world=replace(new.world, net=new.world.module(state.model))))
    memory = {}
    for place in blank.memory:
        memory[place] = fresh.memory[place]
        earlier = {_kind(part): (prefix, part) for prefix, part in _owners(old.experiment, place)}
        for prefix, part in _owners(new.experiment, place):
            if _kind(part) not in earlier or place not in was.memory:
                continue
            old_prefix, old_part = earlier[_kind(part)]
            initial = _share(blank.memory[place], prefix)
            if _fits(_share(was.memory[place], old_prefix), initial, exactly=part != old_part):
                kept = _share(state.memory[place], old_prefix)
                kept = PartState({name: kept.own[name] for name in initial.own if name in kept.own},
                              {name: kept.shared[name] for name in initial.shared if name in kept.shared})
                memory[place] |= kept.prefixed(prefix) if prefix else kept
        for name, table in fresh.memory[place].own.items():
            if memory[place].own[name] is table:
                memory[place] |= PartState({name: _written_out(table, blank.memory[place].own[name], new, place)})
    return replace(state, memory=memory)


def _owners(e: Experiment, place: str) -> list[tuple[str, Part | None]]:
    """The parts whose state lies in a place, each with the prefix of its entries. None stands for the engine."""
    value = getattr(e, place.partition(".")[0], None)
    if isinstance(value, tuple):
        return [(str(i), part) for i, part in enumerate(value)]
    numbered = e.local.corrections if place == "local" else ()
    return [("", value if isinstance(value, Part) else None), *((str(i), part) for i, part in enumerate(numbered))]


def _kind(part: Part | None) -> tuple[str, str] | None:
    return None if part is None else (part.slot, display_name(part))


def _share(memory: PartState, prefix: str) -> PartState:
    if prefix:
        return memory.under(prefix)
    own, shared = ({name: entry for name, entry in entries.items() if not name.partition(".")[0].isdecimal()}
                   for entries in (memory.own, memory.shared))
    return PartState(own, shared)


def _fits(one: PartState, other: PartState, exactly: bool) -> bool:
    """Whether the entries that two initial states share have the same shapes and, if `exactly`, the same values."""
    pairs = [(one.shared[name], other.shared[name]) for name in one.shared.keys() & other.shared.keys()]
    pairs += [(one.own[name].fill, other.own[name].fill) for name in one.own.keys() & other.own.keys()]
    return all(a.shape == b.shape and a.dtype == b.dtype and (not exactly or _equal(a, b)) for a, b in pairs)


def _equal(a: Tensor, b: Tensor) -> bool:
    return bool(((a == b) | a.isnan() & b.isnan()).all())


def _written_out(fresh: ClientTable, blank: ClientTable, plan: Plan, place: str) -> ClientTable:
    """A checkpoint holds only the rows that were written, so a default that follows the global model is written."""
    if _equal(fresh.fill, blank.fill):
        return fresh
    if plan.world.clients * fresh.width > LARGEST:
        raise CannotContinue("with this {setting}, too many clients would need a copy of the model at once", place)
    ids = torch.arange(plan.world.clients)
    for some in chunks_of(len(ids), ROWS):
        blank.scatter(ids[some], fresh.gather(ids[some]))
    return blank
